#!/bin/bash
# Builds the fio engine against the installed libstorpool, which pkg-config must find.
# Usage: build.sh FIO_SOURCE [OUTPUT]
#   FIO_SOURCE  the source of the fio that will load it; on Debian, from 'apt-get source fio'
#   OUTPUT      default: fio-storpool.so
set -euo pipefail
if [[ $# -lt 1 || $# -gt 2 || ! -f $1/fio.h ]]; then
  sed -n '2,5s/^# //p' "$0" >&2
  exit 2
fi
fio=$1 output=${2:-fio-storpool.so}
if ! pkg-config --exists libstorpool; then
  echo "build.sh: libstorpool is not installed; install it, or set PKG_CONFIG_PATH" >&2
  exit 1
fi
[[ -f $fio/config-host.h ]] || (cd "$fio" && ./configure >/dev/null)
read -ra library < <(pkg-config --cflags --libs libstorpool)
"${CC:-cc}" -O2 -Wall -Wextra -shared -fPIC -D_GNU_SOURCE -isystem "$fio" -include config-host.h \
  -o "$output" "$(dirname "$(realpath "$0")")/engine.c" "${library[@]}" \
  -Wl,-rpath,"$(pkg-config --variable=prefix libstorpool)/lib"
echo "$output"
