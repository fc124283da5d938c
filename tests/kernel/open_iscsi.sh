#!/bin/sh
# In a Debian guest with two storage networks: logs in as the manual says (/guide.sh), with both
# digests, and writes ext4 and xfs through multipath. Says "writing" when the host is to break
# something.
set -eu
cd /
md5sum -c --quiet /sums
echo it has booted, and its files are whole
for n in 1 2; do
  device=$(basename "$(dirname "$(grep -l "52:54:00:00:00:0$n" /sys/class/net/*/address)")")
  ip address add "10.0.$n.7/24" dev "$device"
  ip link set "$device" up
done
printf 'node.conn[0].iscsi.%s = CRC32C\n' HeaderDigest DataDigest >>/etc/iscsi/iscsid.conf
sh -e /guide.sh

await_both_paths() {
  until [ "$(multipath -ll | grep -c 'active ready running')" = 2 ]; do sleep 1; done
}
now_ms() { date +%s%3N; }
await_both_paths
multipath -ll
udevadm settle
disk=$(ls /dev/mapper/365e5350*)
head -c 300000 /dev/urandom >/run/file

write_and_verify() {
  mount "$disk" /mnt
  echo "writing $1"
  end=$(($(now_ms) + 15000)) number=0 pause=0
  while began=$(now_ms) && [ "$began" -lt "$end" ]; do
    number=$((number + 1))
    dd if=/run/file of="/mnt/$1-$number" bs=1M conv=fsync status=none
    took=$(($(now_ms) - began))
    [ "$took" -lt "$pause" ] || pause=$took
  done
  echo "written $1: $number files, the slowest in $pause ms"
  fstrim /mnt
  umount /mnt
  mount "$disk" /mnt
  md5sum /mnt/"$1"-* | grep -c "$(md5sum </run/file | cut -c1-32)" | grep -qx "$number"
  umount /mnt
  await_both_paths
}
mkfs.ext4 -q "$disk"
for fault in path machine node; do write_and_verify "$fault"; done
e2fsck -fn "$disk"
mkfs.xfs -qf "$disk"
for fault in path machine node; do write_and_verify "$fault"; done
xfs_repair -n "$disk" >/dev/null 2>&1
# Errors of one path are what multipath is for.
if dmesg | grep -E 'I/O error.*dev (dm-|vda)|EXT4-fs error|XFS.*error'; then exit 1; fi
multipath -F
iscsiadm -m node --logout
echo all is whole
