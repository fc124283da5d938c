#!/bin/bash
# Writes the complete Go module, with stubs generated from the .proto files, into a directory.
# Usage: bindings/go/export.sh DIRECTORY
set -euo pipefail
if (($# != 1)) || [[ $1 == -* ]]; then
  sed -n '2,3s/^# //p' "$0" >&2
  [[ ${1:-} == --help ]] && exit 0 || exit 2
fi
if ! hash protoc protoc-gen-go protoc-gen-go-grpc; then
  echo "On Debian: apt-get install protobuf-compiler protoc-gen-go protoc-gen-go-grpc" >&2
  exit 2
fi
out=$(realpath -m "$1")
cd "$(dirname "$0")/../.."

install -D -m 644 -t "$out" LICENSE bindings/go/{README.md,go.mod,go.sum}
install -D -m 644 -t "$out/client" bindings/go/client/*.go
mapfile -t protos < <(grep -l '"libstorpool/storpool/v1;' proto/storpool/v1/*.proto)
protoc -Iproto --{go,go-grpc}_out="$out" --{go,go-grpc}_opt=module=libstorpool "${protos[@]}"
