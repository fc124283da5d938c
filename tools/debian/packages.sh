#!/bin/bash
# Makes the Debian packages, with Debian's tools, of the files that //:install puts in place.
set -euo pipefail
umask 022

usage() {
  cat <<'TEXT'
Usage: bazel run -c opt //:packages -- [--out=FOLDER]

Makes the Debian packages storpool (programs, units, /etc/storpool.conf), libstorpool0 and
libstorpool-dev. They depend on the packages of this machine's release of Debian.

  --out=FOLDER  where they are put; unless given, packages/ in the folder where you are

The same sources give the same packages, byte for byte: files are as old as the last commit, or as
SOURCE_DATE_EPOCH says.
TEXT
}

out=packages
for option in "$@"; do
  case $option in
    --out=?*) out=${option#*=} ;;
    --help) usage; exit 0 ;;
    *)
      echo "packages: \"$option\" is not understood" >&2
      usage >&2
      exit 2
      ;;
  esac
done
if ! command -v dpkg-shlibdeps >/dev/null; then
  echo "packages: Debian's tools are missing: apt-get install dpkg-dev" >&2
  exit 2
fi
out=$(cd "${BUILD_WORKING_DIRECTORY:-.}" && mkdir -p "$out" && cd "$out" && pwd)
if [[ -z ${SOURCE_DATE_EPOCH:-} ]]; then
  SOURCE_DATE_EPOCH=$(git -C "${BUILD_WORKSPACE_DIRECTORY:-.}" log -1 --format=%ct 2>/dev/null ||
    date +%s)
fi
export SOURCE_DATE_EPOCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=$work/files
tools/install_programs --destdir="$files" --prefix=/usr >/dev/null
version=$(sed -n 's/^Version: //p' "$files/usr/lib/pkgconfig/libstorpool.pc")
library=$(basename "$files"/usr/lib/libstorpool.so.*)
abi=${library##*.}

# move PACKAGE PATH...: files that lie in another package than storpool, which has all others.
move() {
  local package=$1 path
  shift
  for path in "$@"; do
    mkdir -p "$work/$package/$(dirname "$path")"
    mv "$files/$path" "$work/$package/$path"
  done
}
move "libstorpool$abi" "usr/lib/$library"
move libstorpool-dev usr/lib/libstorpool.so usr/lib/pkgconfig usr/include
mkdir "$files/etc"
mv "$files/usr/share/storpool/storpool.conf" "$files/etc/storpool.conf"
mv "$files" "$work/storpool"

# dpkg's tools read control and changelog in debian/.
mkdir "$work/debian"
cp tools/debian/control "$work/debian/control"
cat >"$work/debian/changelog" <<TEXT
libstorpool ($version) bookworm; urgency=medium

  * Release $version.

 -- $(sed -n 's/^Maintainer: //p' tools/debian/control)  $(date -uRd "@$SOURCE_DATE_EPOCH")
TEXT

# As Debian wants them: programs without symbols, manual pages compressed.
tidy() {
  local page link
  find "$1" -type f \( -path '*/bin/*' -o -name '*.so.*' \) \
    -exec strip --remove-section=.comment --remove-section=.note {} +
  [[ -d $1/usr/share/man ]] || return 0
  find "$1/usr/share/man" -type f -exec gzip -9n {} +
  find "$1/usr/share/man" -type l | while read -r page; do
    link=$(readlink "$page")
    rm "$page"
    ln -s "$link.gz" "$page.gz"
  done
}

# control PACKAGE: its DEBIAN folder. Dependencies are those of the libraries that it links.
control() {
  local package=$1 root=$work/$1 script objects
  mkdir -p "$root/DEBIAN" "$root/usr/share/doc/$package"
  cp tools/debian/copyright "$root/usr/share/doc/$package/copyright"
  gzip -9nc "$work/debian/changelog" >"$root/usr/share/doc/$package/changelog.gz"
  for script in postinst prerm postrm; do
    [[ ! -e tools/debian/$package.$script ]] ||
      install -m 755 "tools/debian/$package.$script" "$root/DEBIAN/$script"
  done
  if [[ -d $root/etc ]]; then
    (cd "$root" && find etc -type f -printf '/%p\n' | sort) >"$root/DEBIAN/conffiles"
  fi
  if [[ $package == "libstorpool$abi" ]]; then
    echo "libstorpool $abi $package (>= $version)" >"$root/DEBIAN/shlibs"
    echo "activate-noawait ldconfig" >"$root/DEBIAN/triggers"
  fi
  (cd "$root" && find usr -type f -print0 | sort -z | xargs -0 md5sum) >"$root/DEBIAN/md5sums"
  mapfile -t objects < <(find "$root" -type f \( -path '*/bin/*' -o -name '*.so.*' \))
  (
    cd "$work"
    : >substvars
    ((${#objects[@]} == 0)) || dpkg-shlibdeps -Tsubstvars "${objects[@]}"
    dpkg-gencontrol -p"$package" -P"$root" -Tsubstvars -ffiles.list
  )
}

for package in storpool "libstorpool$abi" libstorpool-dev; do
  tidy "$work/$package"
  control "$package"
  find "$work/$package" -exec touch -hd "@$SOURCE_DATE_EPOCH" {} +
  deb=$out/${package}_${version}_$(dpkg --print-architecture).deb
  dpkg-deb --root-owner-group --build "$work/$package" "$deb" >/dev/null
  echo "$deb"
done
