#!/bin/bash
# Writes to the example storage server over iSCSI, takes a drive away, and restarts it.
# Usage: nas_test.sh PROGRAM
set -euo pipefail
dir=$(mktemp -d "$TEST_TMPDIR/nas.XXXXXX")
address=127.60.$(($$ % 256)).$(($$ / 256 % 254 + 1)):3260
mkdir "$dir/backups"
trap 'cat "$dir/log"; [[ -z ${pid:-} ]] || kill "$pid"' EXIT

await() {
  for _ in $(seq 1200); do
    if "$@"; then return; fi
    kill -0 "$pid"
    sleep 0.1
  done
  echo "still not: $*"
  return 1
}
start() {
  : >"$dir/log"
  "$1" "$dir/state" "$address" "$dir/backups" "$dir"/{a,b,spare} >>"$dir/log" &
  pid=$!
  await grep -q '^serving .* available$' "$dir/log"
  url=iscsi://$address/$(sed -n 's/^serving \([^,]*\),.*/\1/p' "$dir/log")/0
}
stop() {
  kill "$pid"
  wait "$pid"
  pid=
}
has_backup() { find "$dir/backups" -type f -path '*manifest*' | grep -q .; }

start "$1"
qemu-io -f raw -c 'write -P 120 0 1M' "$url"
await has_backup
stop
if grep -q xxxxxxxxxxxxxxxx "$dir"/{a,b}; then exit 1; fi

rm "$dir/b"
start "$1"
await grep -q '^disk 3 replaces disk 2$' "$dir/log"
await grep -q '^ended: .*chains' "$dir/log"
stop

start "$1"
qemu-io -f raw -c 'read -P 120 0 1M' "$url"
stop
if grep replaces "$dir/log"; then exit 1; fi
