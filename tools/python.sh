#!/bin/bash
# Makes the Python environment in which the quick start and the tests run, and prints the path of
# its interpreter. It has the version of .python-version, and libnbd's module, which Debian builds
# only for its own Python and which is compiled here from Debian's source.
# Usage: tools/python.sh      Does nothing, within milliseconds, if the environment is there.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
folder=${STORPOOL_WHEELS:-/var/tmp/storpool-wheels}/python
version=$(<"$here/../.python-version")

make_environment() {
  if ! "python$version" -c '' 2>/dev/null; then
    echo "python.sh: python$version is not on PATH. Install Python $version with its headers." >&2
    exit 2
  fi
  "python$version" -m venv --clear "$folder"
  source=$(mktemp -d)
  trap 'rm -rf "$source"' EXIT
  "$here/debian_source.sh" libnbd0 "$source"
  cd "$source"
  local site=$folder/lib/python$version/site-packages headers
  headers=$("$folder/bin/python3" -c 'import sysconfig; print(sysconfig.get_path("include"))')
  # All that the module takes from ./configure.
  printf '#define PACKAGE_NAME "libnbd"\n#define PACKAGE_VERSION "%s"\n' \
    "$(pkg-config --modversion libnbd)" >config.h
  gcc -shared -fPIC -O1 -w -I. -Ipython -Icommon/include -Icommon/utils -I"$headers" \
    python/*.c common/utils/version.c -lnbd -o "$site/libnbdmod.so"
  cp python/nbd.py "$site"
  touch "$folder/ready-$version"
}

[[ -e $folder/ready-$version && -x $folder/bin/python3 ]] || make_environment >&2
echo "$folder/bin/python3"
