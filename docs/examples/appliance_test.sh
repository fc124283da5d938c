#!/bin/bash
# Starts the example appliance twice: the second run must find the data of the first.
# Usage: appliance_test.sh PROGRAM
set -euo pipefail

for run in 1 2; do
  "$1" "$TEST_TMPDIR/box" | grep "^run-$run is on disks [12] -> [12]$"
done
