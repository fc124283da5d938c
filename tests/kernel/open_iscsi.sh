#!/bin/sh
# In a guest: open-iscsi with mutual CHAP and both digests, ext4 over one path and xfs over the
# other. Says "writing" when the host is to break something.
# Arguments: TARGET PORTAL PORTAL USER SECRET TARGET_USER TARGET_SECRET
set -eu
mkdir -p /etc/iscsi /run/lock
echo InitiatorName=iqn.2026-01.example:guest >/etc/iscsi/initiatorname.iscsi
echo root:x:0:0::/:/bin/sh >/etc/passwd
for kind in node.session discovery.sendtargets; do
  printf "$kind.auth.%s = %s\n" authmethod CHAP username "$4" password "$5" username_in "$6" \
    password_in "$7"
done >/etc/iscsi/iscsid.conf
printf 'node.conn[0].iscsi.%s = CRC32C\n' HeaderDigest DataDigest >>/etc/iscsi/iscsid.conf
ip address add 10.0.2.15/24 dev eth0
ip link set eth0 up
iscsid
sleep 2
for portal in "$2" "$3"; do
  # What is discovered is the host's loopback, which has another address from here.
  iscsiadm -m discovery -t sendtargets -p "$portal" -o nonpersistent | grep "$1"
  iscsiadm -m node -o new -T "$1" -p "$portal"
  iscsiadm -m node -T "$1" -p "$portal" --login
done
until [ -b /dev/sda ] && [ -b /dev/sdb ]; do sleep 1; done
cmp /sys/block/sda/device/wwid /sys/block/sdb/device/wwid
head -c 8000000 /dev/urandom >/tmp/file

write_and_verify() {
  mount -t "$1" "$2" /mnt
  echo writing
  for number in $(seq 12); do cp /tmp/file "/mnt/$number" && sync; done
  rm /mnt/1
  fstrim /mnt
  umount /mnt
  mount -t "$1" "$2" /mnt
  for number in $(seq 2 12); do cmp /tmp/file "/mnt/$number"; done
  umount /mnt
}
/sbin/mkfs.ext4 -q /dev/sda
write_and_verify ext4 /dev/sda
/sbin/e2fsck -fn /dev/sdb
/sbin/mkfs.xfs -qf /dev/sdb
write_and_verify xfs /dev/sdb
/sbin/xfs_repair -n /dev/sda >/dev/null 2>&1
iscsiadm -m node --logout
! dmesg | grep 'I/O error'
