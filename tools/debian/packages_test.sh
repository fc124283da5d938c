#!/bin/bash
# The Debian packages hold what they should. With ./test.sh --all, lintian also accepts them, and
# making them again gives the same bytes. Arguments: the script that makes them, the release.
# (tests/packages installs them on a fresh machine.)
set -uo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
failed=0
fail() {
  echo "FAILED: $*"
  failed=1
}
export SOURCE_DATE_EPOCH=1700000000 DPKG_DEB_COMPRESSOR_LEVEL=1  # a quick one: nobody keeps them

# holds PACKAGE PATH...: these files, and all that it has is root's.
holds() {
  local package=$1 path list
  shift
  list=$(dpkg-deb -c "$folder/a/${package}_$version"_*.deb)
  for path in "$@"; do
    grep -q " \./$path\( -> .*\)\?$" <<<"$list" || fail "$package lacks $path"
  done
  ! grep -v ' root/root ' <<<"$list" || fail "$package has files that are not root's"
}

make=$1 version=$2
"$make" --system-libraries --out="$folder/a" >/dev/null || fail "it ends with $?"

units=usr/lib/systemd/system
holds storpool etc/storpool.conf usr/bin/storpool{,ctl,_confget,_disk,_metadata,_node,_client} \
  $units/storpool_{metadata,node,node@,client}.service usr/share/man/man8/storpool.8.gz \
  usr/share/man/man8/storpool_node.8.gz usr/share/bash-completion/completions/storpool \
  usr/lib/{sysusers,tmpfiles}.d/storpool.conf usr/lib/udev/rules.d/61-storpool.rules \
  usr/bin/storpool_bridge $units/storpool_bridge.service \
  usr/{bin,sbin}/storpool_conf{get,show} usr/share/man/man8/storpool_conf{get,show}.8.gz
holds libstorpool0 usr/lib/libstorpool{,_appliance}.so.0
holds libstorpool-dev usr/lib/libstorpool.so usr/lib/pkgconfig/libstorpool.pc \
  usr/lib/cmake/storpool/storpool-config.cmake usr/include/storpool/appliance.h \
  usr/include/storpool.h usr/include/storpool/v1/admin.proto

for package in storpool libstorpool0 libstorpool-dev; do
  deb=$(echo "$folder/a/${package}_$version"_*.deb)
  [[ $(dpkg-deb -f "$deb" Version) == "$version" ]] || fail "$package is not release $version"
  mkdir "$folder/$package"
  dpkg-deb -R "$deb" "$folder/$package"
  for script in "$folder/$package"/DEBIAN/p*; do
    [[ ! -e $script ]] || sh -n "$script" || fail "$package: $(basename "$script") is no script"
  done
done
[[ $("$folder/storpool/usr/bin/storpool" --version) == "storpoolctl $version" ]] ||
  fail "the program is not release $version"
[[ $(<"$folder/storpool/DEBIAN/conffiles") == /etc/storpool.conf ]] || fail "other conffiles"
for library in libgrpc++ librocksdb libaio libstdc++; do
  dpkg-deb -f "$folder/a/storpool_$version"_*.deb Depends | grep -qF "$library" ||
    fail "storpool does not depend on $library"
done
if [[ -n ${STORPOOL_TEST_LONG:-} ]]; then
  lintian --allow-root --fail-on error --tag-display-limit 0 "$folder"/a/*.deb || fail "lintian"
  "$make" --system-libraries --out="$folder/b" >/dev/null || fail "it ends with $?"
  diff -r "$folder/a" "$folder/b" || fail "the same sources make other packages"
else
  echo "SKIPPED lintian, and a second build with equal results: takes long; run ./test.sh --all"
fi
exit $failed
