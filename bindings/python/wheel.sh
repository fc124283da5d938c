#!/bin/bash
# Makes the wheel of storpool.block. It uses ctypes, so one wheel serves later Pythons too.
# Usage: wheel.sh OUT VERSION PLATFORM LIBRARY [NOTICE]      Run it from the root of the workspace.
set -euo pipefail
out=$1 version=$2 platform=$3 library=$4
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# No storpool/__init__.py: StorPool's own bindings share that namespace package.
install -D -m 644 -t "$work/storpool/block" bindings/python/storpool/block/{*.py,py.typed}
install -s "$library" "$work/storpool/block/libstorpool.so.0"
info=$work/libstorpool-$version.dist-info
install -D -m 644 -t "$info" LICENSE "${@:5}"
cat - bindings/python/README.md >"$info/METADATA" <<END
Metadata-Version: 2.1
Name: libstorpool
Version: $version
Summary: Manage, read and write the volumes of a libstorpool cluster
License: Apache-2.0
Classifier: Typing :: Typed
Requires-Python: >=3.14
Description-Content-Type: text/markdown

END
cat >"$info/WHEEL" <<END
Wheel-Version: 1.0
Generator: libstorpool
Root-Is-Purelib: false
Tag: py3-none-$platform
END
/usr/bin/python3 -m wheel pack --dest-dir "$out" "$work" >/dev/null
echo "$out/libstorpool-$version-py3-none-$platform.whl"
