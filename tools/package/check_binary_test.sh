#!/bin/bash
# check_binary.sh accepts a portable library and names each kind of defect.
set -euo pipefail
library=$TEST_TMPDIR/libtest.so.0
map=-Wl,--version-script=bindings/c/libstorpool.map

# expect COMPLAINT EXPRESSION OPTION...: checks a library that evaluates the expression.
expect() {
  local output status=0
  echo "int arc4random(), getpid(), io_destroy(void*); int other; int sp_test() { return $2; }" |
    gcc -shared -fPIC -Wl,-soname,libtest.so.0 -o "$library" -xc - -xnone "${@:3}"
  output=$(tools/package/check_binary.sh "$library" 2>&1) || status=$?
  if [[ $output != *"$1"* ]] || ((status != (${#1} > 0))); then
    echo "FAILED: expected '$1', got '$output' and exit code $status"
    exit 1
  fi
}

expect "" "getpid()" $map
expect "exports other" "getpid()"
expect "does not export the C API" "getpid()" $map -fvisibility=hidden
expect "needs the library libaio.so.1" "io_destroy(0)" $map -laio
expect "needs GLIBC_2.36, newer than GLIBC_2.34, for: arc4random" "arc4random()" $map
expect "" "arc4random() + io_destroy(0)" $map tools/package/system_calls.c
