#!/bin/bash
# Makes the Debian packages of an installation below ROOT/usr, for tools/package/packages.sh.
# Usage: SOURCE_DATE_EPOCH=... packages.sh ROOT OUT VERSION
set -euo pipefail
out=$2 version=$3
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=$work/files
cp -a "$1" "$files"
library=$(basename "$files"/usr/lib/libstorpool.so.*)
abi=${library##*.}
notice=$1/usr/share/doc/storpool/NOTICE

# move PACKAGE PATH...: files that lie in another package than storpool, which has all others.
move() {
  local package=$1 path
  shift
  for path in "$@"; do
    mkdir -p "$work/$package/$(dirname "$path")"
    mv "$files/$path" "$work/$package/$path"
  done
}
move "libstorpool$abi" usr/lib/libstorpool{,_appliance}.so."$abi"
move libstorpool-dev usr/lib/{libstorpool{,_appliance}.so,cmake,pkgconfig} usr/include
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

# GCC's runtime need not come from a package. Then no dependency can name its version.
runtime=$(ldd "$work/storpool/usr/bin/storpool_node" | awk '$1 == "libstdc++.so.6" { print $3 }')
if [[ -n $runtime ]] && ! dpkg-query --search "$(realpath "$runtime")" &>/dev/null; then
  echo "packages: $runtime is not from a package; hosts of libstorpool.so need it too" >&2
  echo "libstdc++ 6 libstdc++6" >"$work/debian/shlibs.local"
fi
echo "libgcc_s 1 libgcc-s1" >>"$work/debian/shlibs.local"

# As Debian wants them: manual pages compressed.
tidy() {
  local page link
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
  [[ ! -e $notice || $package == *-dev ]] || cp "$notice" "$root/usr/share/doc/$package"
  gzip -9nc "$work/debian/changelog" >"$root/usr/share/doc/$package/changelog.gz"
  for script in postinst prerm postrm; do
    [[ ! -e tools/debian/$package.$script ]] ||
      install -m 755 "tools/debian/$package.$script" "$root/DEBIAN/$script"
  done
  if [[ -d $root/etc ]]; then
    (cd "$root" && find etc -type f -printf '/%p\n' | sort) >"$root/DEBIAN/conffiles"
  fi
  if [[ $package == "libstorpool$abi" ]]; then
    printf "%s $abi $package (>= $version)\n" libstorpool{,_appliance} >"$root/DEBIAN/shlibs"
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
