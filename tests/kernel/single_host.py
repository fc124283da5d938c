"""One host with three drives, in a guest with its own kernel, udev and systemd: `cluster create`,
a file system on a volume, and a reboot with the drives in another order. Needs root and apt's
mirror."""
import contextlib
import os
import pathlib

from tests.kernel import debian_guest as guest
from tests.packages.installed_system import prepare

UNIT = """[Unit]
After=multi-user.target
[Service]
Type=oneshot
StandardOutput=file:/dev/ttyS0
ExecStart=/bin/sh -ex /check
ExecStopPost=/bin/sh -c 'test $$EXIT_STATUS = 0 || journalctl -n 60 -u "storpool*"; reboot'
[Install]
WantedBy=graphical.target
"""
CHECK = """
if [ ! -e /sum ]; then
  udevadm settle
  storpoolctl cluster create disks /dev/vdb /dev/vdc /dev/vdd address 127.0.0.1
  storpoolctl volume db1 create size 64M
  storpoolctl attach volume db1 here
  mkfs.ext4 -q /dev/storpool/db1
  mount -o _netdev /dev/storpool/db1 /mnt
  head -c 4M /dev/urandom >/mnt/data
  md5sum /mnt/data >/sum
else
  udevadm wait /dev/storpool/db1
  mount -o _netdev /dev/storpool/db1 /mnt
fi
md5sum -c /sum
until storpoolctl status check; do sleep 3; done
grep 'DISKS=/dev/disk/by-id' /etc/storpool.conf.d/00-host.conf
echo all is whole
"""


def make_image(folder, layers, kernel):
    root, image = pathlib.Path(folder, "root"), os.path.join(folder, "image")
    for part in ("root", "changes", "work"):
        os.mkdir(os.path.join(folder, part))
    guest.run("mount", "-t", "overlay", "overlay", str(root), "-o",
              f"lowerdir={layers},upperdir={folder}/changes,workdir={folder}/work")
    try:
        guest.run("cp", "-a", f"{kernel}/lib/modules", f"{root}/usr/lib")
        (root / "etc/systemd/system/check.service").write_text(UNIT)
        (root / "check").write_text(CHECK)
        guest.run("chroot", str(root), "sh", "-c",
                  "systemctl enable check; systemctl mask serial-getty@ttyS0 etcd")
        guest.run("mke2fs", "-q", "-t", "ext4", "-d", str(root), image, "4G")
    finally:
        guest.run("umount", str(root))
    return image


def main():
    with contextlib.ExitStack() as stack:
        folder, layers = prepare(stack, __doc__, "systemd-sysv udev kmod")
        kernel = guest.find_kernel()
        image, initrd = make_image(folder, layers, kernel), guest.make_initrd(folder, kernel)
        for order in ("abc", "cab"):
            guest.step(f"boot with the drives {order}")
            more = ["-m", "2048"]
            for name in order:
                guest.run("truncate", "--size=512M", f"{folder}/{name}")
                more += ["-drive", f"file={folder}/{name},format=raw,if=none,id={name}",
                         "-device", f"virtio-blk-pci,drive={name},serial={name}"]
            machine, console = guest.start_guest(
                folder, order, kernel, initrd,
                ["-drive", f"file={image},format=raw,if=none,id=disk"], *more)
            stack.callback(machine.kill)
            pathlib.Path(console).touch()
            text = guest.follow(machine, console, lambda: None)
            print(text[text.find("+ ["):text.rfind("all is whole")])
            guest.expect_whole(text)


if __name__ == "__main__":
    main()
