#!/bin/bash
# Links the objects of the ordinary build again, with all dependencies inside and hidden, except
# those that every supported system has (check_binary.sh).
# Usage: link.sh PREFIX WHEEL_LIBRARY      Runs in the runfiles of //:packages.
#
# Replaces the binaries of the installation below PREFIX and adds share/doc/storpool/NOTICE.
# WHEEL_LIBRARY becomes a libstorpool.so.0 that also contains OpenSSL, as manylinux requires.
set -euo pipefail
prefix=$1 wheel_library=$2
directories=$(tools/package/static_libraries.sh)

# Every Debian package whose code ends up in a binary: as an archive, or through its headers.
contained=(libabsl-dev libboost1.74-dev libbsd-dev libc-ares-dev libedit-dev libgrpc-dev
  libisal-dev libmd-dev libncurses-dev libprotobuf-dev libre2-dev librocksdb-dev libsnappy-dev
  libssl-dev nlohmann-json3-dev prometheus-cpp-dev libbz2-dev liblz4-dev libzstd-dev)
archives=(-l:lib{grpc++_reflection,grpc++,grpc,gpr,upb,address_sorting,cares}.a
  -l:lib{snappy,bz2,lz4,zstd,edit,tinfo,bsd,md}.a)
# Programs can link Debian's own builds of protobuf and RocksDB, which are better optimized.
for_programs=(-pie -l:lib{protobuf,rocksdb}.a)
for_libraries=(-shared "-Wl,-Bsymbolic,-z,defs,-z,nodelete"
  "-Wl,--version-script=bindings/c/libstorpool.map")
while read -r directory; do
  case ${directory##*/} in
    protobuf-* | rocksdb-*) for_libraries+=("$directory"/*.a) ;;
    *) archives+=("$directory"/*.a) ;;
  esac
done <<<"$directories"

# link OUTPUT LIBRARY...: bfd, because gold exports weak symbols in spite of a version script.
link() {
  local name=${1##*/} options=("${for_programs[@]}")
  echo "Linking $name" >&2
  [[ $name != *.so.* ]] || options=("${for_libraries[@]}" "-Wl,-soname,$name")
  g++ -o "$1" -s -fuse-ld=bfd -static-libstdc++ \
    -Wl,--gc-sections,--as-needed,-z,relro,-z,now,-z,noexecstack \
    -O2 -fPIC -fvisibility=hidden -xc tools/package/system_calls.c -xnone \
    -Wl,--start-group "@tools/link_inputs/$name" "${archives[@]}" "${options[@]}" "${@:2}" \
    -Wl,--end-group -lz
  [[ $name != *.so.* ]] || chmod 644 "$1"
  tools/package/check_binary.sh "$1"
}

notice() {
  local package license files=()
  echo "libstorpool is licensed under the Apache License, version 2.0. Its binaries contain code"
  echo "of the following packages. OpenSSL is contained only in the Python wheel."
  for package in "${contained[@]}"; do
    dpkg-query --show --showformat '\n======== ${source:Package} ${source:Version}\n\n' "$package"
    files+=("/usr/share/doc/$package/copyright")
    cat "${files[-1]}"
  done
  printf '\n======== libstdc++ of GCC %s\n\n' "$(g++ -dumpfullversion)"
  files+=(/usr/share/doc/libstdc++6/copyright)
  cat "${files[-1]}"
  for license in /usr/share/common-licenses/*; do
    if grep -qF "$license" "${files[@]}"; then
      printf '\n======== %s\n\n' "$license"
      cat "$license"
    fi
  done
}

for inputs in tools/link_inputs/*; do
  link "$(find "$prefix"/{bin,lib} -name "${inputs##*/}")" -lssl -lcrypto -lblkid
done
link "$wheel_library" -l:libssl.a -l:libcrypto.a
mkdir -p "$prefix/share/doc/storpool"
notice >"$prefix/share/doc/storpool/NOTICE"
