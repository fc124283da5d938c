#!/bin/bash
# Checks split.pml with Spin (Debian's package spin): the model must hold, and must fail without
# each of its rules. Exit code: 0 if so, else 1.
set -euo pipefail
model=$(dirname "$(realpath "$0")")/split.pml
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

failed=0
for switch in ALL_RULES NO_WINDOWS NO_EMPTY USES_PARENT KEEPS_LEASE; do
  spin -D"$switch" -a "$model"
  cc -O1 -w -DSAFETY -o pan pan.c
  ./pan -E -m10000 -w24 >report || true
  expected='^pan:1: assertion violated +[^-]'  # not an index out of range
  [[ $switch != ALL_RULES ]] || expected='errors: 0'
  if grep -Eq "$expected" report && ! grep -q 'depth too small' report; then
    echo "ok   $switch: $(awk '/states, stored/ {print $1}' report) states"
    grep '^pan:1: assertion' report || true
  else
    cat report
    echo "FAIL $switch"
    failed=1
  fi
done
exit $failed
