#!/bin/bash
# An installation works from where it was put, and a removal leaves no file. Arguments: the script,
# the release.
set -uo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
failed=0
fail() {
  echo "FAILED: $*"
  failed=1
}

"$1" --destdir="$folder" --prefix=/opt/sp >/dev/null || fail "it ends with $?"
at=$folder/opt/sp
cd / || exit 1
for program in storpoolctl storpool; do
  "$at/bin/$program" --help >/dev/null || fail "$program --help ends with $?"
done
for program in storpool_{metadata,node,client,bridge,csi,pod}; do
  [[ $("$at/bin/$program" --version) == "$program $2" ]] || fail "$program is not release $2"
done
for program in {bin,sbin}/storpool_conf{get,show}; do
  [[ $("$at/$program" --help) == "Usage: ${program#*/} "* ]] || fail "$program is another program"
done
[[ $("$at/bin/storpool" --complete volu) == volume* ]] || fail "storpool completes nothing"
for page in storpoolctl storpool storpool_{metadata,node,client,bridge,csi,pod,confget,confshow}; do
  grep -q '^\.TH ' "$at/share/man/man8/$page.8" || fail "no manual page $page"
done
grep -v testdata/ "$OLDPWD/daemons/csi/manifests.sha256" |
  (cd "$at/share/storpool" && sha256sum --quiet --check) ||
  fail "the Helm chart or the manifests are incomplete"
grep -q '^complete .* storpool$' "$at/share/bash-completion/completions/storpool" ||
  fail "no completion for bash"
grep -q '^#compdef storpoolctl storpool$' "$at/share/zsh/site-functions/_storpoolctl" ||
  fail "no completion for zsh"
for library in "$at"/lib/libstorpool{,_appliance}.so; do
  ! nm --dynamic --defined-only "$library" 2>&1 | grep -Ev ' (sp_\w+@@)?STORPOOL_0$' ||
    fail "$library exports more than the C API"
done
export PKG_CONFIG_PATH=$at/lib/pkgconfig
[[ $(pkg-config --modversion libstorpool) == "$2" ]] || fail "libstorpool.pc is not release $2"
[[ $(pkg-config --variable=prefix libstorpool) == /opt/sp ]] || fail "libstorpool.pc: no prefix"
cd - >/dev/null || exit 1

"$1" --destdir="$folder" --prefix=/opt/sp --remove >/dev/null || fail "--remove ends with $?"
left=$(find "$folder" -not -type d)
[[ -z $left ]] || fail "--remove leaves $left"

# Where it was put for good, programs and units find each other. Some systems merge sbin into bin.
mkdir -p "$folder/here/bin"
ln -s bin "$folder/here/sbin"
"$1" --prefix="$folder/here" >/dev/null || fail "it ends with $?"
"$folder/here/sbin/storpool_confget" >/dev/null || fail "storpool_confget ends with $?"
export PKG_CONFIG_PATH=$folder/here/lib/pkgconfig
read -ra flags < <(pkg-config --cflags --libs libstorpool)
printf '#include <storpool.h>\nint main(void) { return sp_strerror(0) == 0; }\n' >"$folder/x.c"
if gcc "$folder/x.c" "${flags[@]}" -o "$folder/x"; then
  LD_LIBRARY_PATH=$folder/here/lib "$folder/x" || fail "a program with the library ends with $?"
else
  fail "nothing compiles against the library"
fi
cmake -S tests/packages/cmake -B "$folder/cmake" -DCMAKE_PREFIX_PATH="$folder/here" \
  -DSOURCE="$PWD/docs/examples/appliance.cc" && cmake --build "$folder/cmake" ||
  fail "CMake cannot build the example appliance"
for start in first second; do
  "$folder/cmake/appliance" "$folder/box" || fail "the appliance's $start start ends with $?"
done
cmake -S tests/packages/cmake -B "$folder/nas" -DCMAKE_PREFIX_PATH="$folder/here" \
  -DSOURCE="$PWD/docs/examples/nas.cc" && cmake --build "$folder/nas" ||
  fail "CMake cannot build the example storage server"
docs/examples/nas_test.sh "$folder/nas/appliance" || fail "the example storage server fails"
protoc -I"$folder/here/include" --descriptor_set_out="$folder/x" storpool/v1/service.proto ||
  fail "the .proto files do not find each other"
SYSTEMD_UNIT_PATH=$folder/here/lib/systemd/system: systemd-analyze verify --man=no \
  storpool_{metadata,node,node@2,client,bridge,drives@1}.service storpool_drives.socket ||
  fail "systemd does not like the units"

"$1" --prefix=relative >/dev/null 2>&1
(($? == 2)) || fail "a relative prefix is taken"
exit $failed
