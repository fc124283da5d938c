#!/bin/bash
# Makes every distributed file from the files that //:install puts in place.
set -euo pipefail
umask 022

usage() {
  cat <<'END'
Usage: bazel run //:packages -- [--out=DIRECTORY] [--system-libraries]

Makes a tarball, .deb and .rpm packages of the same programs and libraries, the Python wheel and the
Go module. They run on any Linux with glibc 2.34 or later and OpenSSL 3. The first run downloads and
compiles some of Debian's source packages, which takes about 15 minutes of CPU.

  --out=DIRECTORY     where to put them (default: packages/ in the current directory)
  --system-libraries  make only .deb packages and a wheel that use this Debian release's shared
                      libraries. Implied except on Debian 12, where portable binaries are built.

The same sources and dependencies give the same files, byte for byte: their timestamp is that of the
last commit, or SOURCE_DATE_EPOCH.
END
}

out=packages
portable=1
for option in "$@"; do
  case $option in
    --out=?*) out=${option#*=} ;;
    --system-libraries) portable= ;;
    --help) usage; exit 0 ;;
    *)
      echo "packages: unknown option \"$option\"" >&2
      usage >&2
      exit 2
      ;;
  esac
done
if [[ -n $portable ]] && ! grep -qsx VERSION_CODENAME=bookworm /etc/os-release; then
  echo "packages: these will run only on this release; build on Debian 12 for portable ones" >&2
  portable=
fi
if ! hash dpkg-shlibdeps ${portable:+cmake ninja make nasm rpmbuild protoc-gen-go-grpc} ||
  [[ -n $portable && ! -e /usr/share/unicode/Scripts.txt ]] ||
  ! /usr/bin/python3 -m wheel version >/dev/null; then
  echo "packages: tools are missing; run tools/install.sh package" >&2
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
root=$work/root
tools/install_programs --destdir="$root" --prefix=/usr >/dev/null
version=$(sed -n 's/^Version: //p' "$root/usr/lib/pkgconfig/libstorpool.pc")
machine=$(uname -m)

[[ -z $portable ]] || tools/package/link.sh "$root/usr" "$work/libstorpool.so.0"
find "$root" -type f \( -path '*/usr/bin/*' -o -name '*.so.*' \) \
  -exec strip --remove-section=.comment --remove-section=.note {} +
tools/debian/packages.sh "$root" "$out" "$version"
if [[ -z $portable ]]; then
  bindings/python/wheel.sh "$out" "$version" "linux_$machine" "$root/usr/lib/libstorpool.so.0"
  exit
fi
bindings/python/wheel.sh "$out" "$version" "manylinux_2_34_$machine" "$work/libstorpool.so.0" \
  "$root/usr/share/doc/storpool/NOTICE"

# Where sbin is a link to bin, these links would replace the programs. The rpm makes them as needed.
rm -r "$root/usr/sbin"
rpmbuild -bb --quiet --nodeps --define "_topdir $work/rpm" --define "_dbpath $work/rpm/db" \
  --define "storpool_version $version" --define "storpool_files $root" tools/package/storpool.spec
for rpm in "$work"/rpm/RPMS/*/*.rpm; do
  mv "$rpm" "$out"
  echo "$out/${rpm##*/}"
done

# tarball NAME DIRECTORY: of a directory in $work.
tarball() {
  tar --create --gzip --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 \
    --numeric-owner --file="$out/$1.tar.gz" --directory="$work" "$2"
  echo "$out/$1.tar.gz"
}

# It works wherever it is unpacked, except that its units and udev rules name /usr/local.
name=storpool-$version-linux-$machine
mv "$root/usr" "$work/$name"
sed -i 's|^prefix=.*|prefix=${pcfiledir}/../..|' "$work/$name"/lib/pkgconfig/*
sed -i -E 's|(="?)/usr/bin/|\1/usr/local/bin/|' "$work/$name"/lib/{systemd/system,udev/rules.d}/*
tarball "$name" "$name"

bindings/go/export.sh "$work/libstorpool"
tarball "libstorpool-go-$version" libstorpool
