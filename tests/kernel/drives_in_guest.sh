#!/bin/bash
# NVMe drives that come and go in a guest, with Debian's udev and smartctl: tests/kernel/drives.sh.
set -euo pipefail
tools/install.sh guest

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=(-f tests/kernel/drives.sh:/drives.sh -f cli/storpoolctl:/bin/storpoolctl
  -f cli/disk/storpool_disk:/usr/bin/storpool_disk -f /usr/sbin/smartctl:/sbin/smartctl
  -f daemons/system/61-storpool-disks.rules:/usr/lib/udev/rules.d/61-storpool-disks.rules
  -f /usr/lib/udev/rules.d/60-block.rules -f "$(command -v udevadm):/lib/systemd/systemd-udevd")
for daemon in metadata node; do
  files+=(-f "daemons/$daemon/storpool_$daemon:/bin/storpool_$daemon")
done
drives=
for drive in good:0 failing:4; do  # the critical warning: 4 says that it is not reliable any more
  name=${drive%:*}
  truncate -s 256M "$work/$name"
  drives+=" -drive file=$work/$name,if=none,id=$name,format=raw,cache=unsafe"
  drives+=" -device nvme,drive=$name,serial=$name,smart_critical_warning=${drive#*:}"
done
tests/kernel/guest.sh -l nvme -m 1024 -t 300 "${files[@]}" -a "$drives" "sh /drives.sh"
