#!/bin/bash
# Volumes as block devices of Debian's kernels, with file systems on them.
set -euo pipefail

usage() {
  cat <<'TEXT'
Usage: bazel run //tests/kernel:devices_in_guest [-- KERNEL...]

Boots each kernel in qemu and runs a cluster there: tests/kernel/devices.sh. KERNEL is a pattern of
apt, with ":ublk" behind it if the devices are to be made by that driver. Unless given, those are
6.1 of Debian 12, and 6.12 of its backports with the driver of its choice and with ublk.
TEXT
}

case ${1:-} in
  --help) usage && exit 0 ;;
  -*) usage >&2 && exit 2 ;;
esac
(($#)) || set -- 'linux-image-6.1.0-*-cloud-amd64' 'linux-image-6.12*-cloud-amd64'{,:ublk}
tools/install.sh guest

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=(-f tests/kernel/devices.sh:/devices.sh -f cli/storpoolctl:/bin/storpoolctl
  -f daemons/system/61-storpool.rules:/usr/lib/udev/rules.d/61-storpool.rules
  -f "$(command -v udevadm):/lib/systemd/systemd-udevd")
for daemon in metadata node client; do
  files+=(-f "daemons/$daemon/storpool_$daemon:/bin/storpool_$daemon")
done
for program in mkfs.ext4 resize2fs e2fsck mkfs.xfs xfs_repair; do
  files+=(-f "$(PATH=$PATH:/usr/sbin command -v "$program"):/sbin/$program")
done

# The blocks of the manual, with the time between them that a reader takes.
awk '/^## / { inside = $0 == "## Put a file system on a volume" }
  /^```/ { if (block) print "sleep 2"; block = inside && !block; next }
  block' docs/integrations/linux.md >"$work/guide.sh"
grep -q resize2fs "$work/guide.sh"
files+=(-f "$work/guide.sh:/guide.sh")

failed=0
for kernel in "$@"; do
  echo "== $kernel"
  driver=auto modules="nbd xfs"
  [[ $kernel != *:ublk ]] || driver=ublk
  [[ $kernel == *-6.1.* ]] || modules+=" ublk_drv"
  rm -f "$work/disk"
  truncate -s 2G "$work/disk"
  tests/kernel/guest.sh -k "${kernel%:ublk}" -l "$modules" -m 2048 -t 600 "${files[@]}" \
    -a "-drive file=$work/disk,if=virtio,format=raw,cache=unsafe" "sh /devices.sh $driver" ||
    failed=1
done
exit $failed
