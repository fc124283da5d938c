#!/bin/sh
# Runs in a guest with two empty NVMe drives, whose serials are "good" and "failing".
export STORPOOL_METADATA=127.0.0.1:7480

# until_said PATTERN WORD...: of storpoolctl.
until_said() {
  pattern=$1
  shift
  for _ in $(seq 60); do
    storpoolctl "$@" 2>&1 | grep -E "$pattern" && return
    usleep 500000
  done
  echo "FAILED: storpoolctl $* never says $pattern"
  storpoolctl "$@"
  cat /tmp/node.log
  exit 1
}
drive() { basename "$(dirname "$(dirname "$(grep -l "^$1" /sys/block/*/device/serial)")")"; }

/lib/systemd/systemd-udevd --daemon
for event in /sys/block/nvme*/uevent; do echo add >"$event"; done
storpoolctl metadata init /tmp/metadata name home.one >/dev/null || exit 1
storpool_metadata --folder=/tmp/metadata --http=none >/tmp/metadata.log 2>&1 &
storpool_node --id=1 --cluster=/tmp/metadata/cluster --disk_folder=/dev/storpool-disks \
  >/tmp/node.log 2>&1 &
until_said 'node 1' service list

echo "== disk init is all that it takes"
storpoolctl disk init "/dev/$(drive good)" id 101 cluster /tmp/metadata/cluster || exit 1
storpoolctl disk init "/dev/$(drive failing)" id 102 cluster /tmp/metadata/cluster || exit 1
until_said '^health +good' disk 101 info
until_said '^temperature +[0-9]+ C' disk 101 info
until_said 'disk 102 reports that it is failing' status
until_said 'no LED' disk 101 locate

echo "== a drive is pulled, and plugged in again"
echo 1 >"/sys/block/$(drive good)/device/device/remove"
until_said '^status +ejected' disk 101 info
echo 1 >/sys/bus/pci/rescan
until_said '^status +up' disk 101 info

echo "== one that is removed can be read loose"
storpoolctl disk 102 remove && storpool_disk verify "/dev/$(drive failing)"
