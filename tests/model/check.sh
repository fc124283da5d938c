#!/bin/bash
# Checks the models with Spin (Debian's package spin): each must hold, and must fail without each of
# its rules. Usage: check.sh [MODEL...]. Exit code: 0 if so, else 1.
set -euo pipefail
folder=$(dirname "$(realpath "$0")")
wanted=" ${*:-split reads lease parents cells merges} "
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

failed=0
# check holds|fails MODEL [SWITCH...]
check() {
  local outcome=$1 model=$2 expected='^pan:1: assertion violated +[^-]'  # not an index out of range
  shift 2
  [[ $wanted == *" $model "* ]] || return 0
  [[ $outcome == fails ]] || expected='errors: 0'
  spin "${@/#/-D}" -a "$folder/$model.pml" >/dev/null
  cc -O1 -w -DSAFETY -o pan pan.c
  ./pan -E -m1000000 -w24 >report || true
  if grep -Eq "$expected" report && ! grep -Eq 'depth too small|out of memory' report; then
    states=$(awk '/states, stored/ {print $1}' report)
    echo "ok   $model $outcome with ${*:-all rules}: $states states"
  else
    cat report
    echo "FAIL $model $*"
    failed=1
  fi
}

check holds split
for switch in NO_WINDOWS NO_EMPTY USES_PARENT KEEPS_LEASE; do check fails split $switch; done

check holds reads NM=3 WA=2
check holds reads NE=3 WA=2 NC=1
check holds reads WA=2 OTHER=1 NC=1
check holds reads WB=1
check holds reads WA=0 WB=1 NE=3
check holds reads FILL=1 WA=2
check holds reads FILL=1 WA=0 WB=1
for switch in NO_RAISE NO_MAXIMUM NO_FRESH NO_RESET_ERROR NO_OVERLAP NO_SERVING NO_HAVE \
  NO_PENDING NO_BOUND REACH_PENDING REACH_EXCLUDED; do
  check fails reads $switch
done
for switch in NO_SEED NO_RESET_RIGHT NO_RIGHT NO_FENCE NO_FENCED_FIRST NO_FLOOR NO_AWAIT \
  REACH_REGRANT; do
  check fails reads $switch WB=1
done
for switch in NO_RESET_LINE NO_SAME_LINE REACH_FILLED; do
  check fails reads $switch WA=0 FILL=1
done

check holds lease
for switch in NO_CURRENT NO_CONFIRM NO_WAIT NO_EXPIRY NO_RESET PAUSE REACH_REGAINED; do
  check fails lease $switch
done

check holds parents
for switch in NO_SEED NO_SAME_EPOCH NO_RESET_SESSION NO_RESET_CHAIN NO_RESET_LINE; do
  check fails parents $switch
done

check holds cells
for switch in NO_INDEXED NO_HELD NO_DURABLE NO_SNAPSHOT NO_READERS NO_DISCARD_FIRST NO_WAIT \
  NO_CELL_FIRST NO_VERIFY REACH_REUSE; do
  check fails cells $switch
done

check holds merges
for switch in NO_MARK NO_MARK_IN_RESYNC NO_OLDEST NO_DONE NO_RESTART NO_FORMER REACH_CONFLICT; do
  check fails merges $switch
done
exit $failed
