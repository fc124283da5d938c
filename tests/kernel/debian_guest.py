"""A Debian that boots in qemu from any disk, and checks itself when it is up: it reads all its
files, compares them, writes, and ends.

Wants root, 2 GB in the folder for temporary files, and Debian's mirror, the one that apt is set to.
"""
import glob
import lzma
import os
import shutil
import subprocess
import time
from collections.abc import Callable

from tests.packages.bare_debian import make_base

SIZE_MIB = 1024
BOOT_S = 420  # emulated
MODULES = ["virtio_pci", "virtio_blk", "ext4"]
KERNELS = "/var/tmp/storpool-guest/linux-image-6.1*"  # as guest.sh leaves them
INIT = """#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev 2>/dev/null
for module in /modules/*; do insmod "$module"; done
mount /dev/vda /new
exec switch_root /new /sbin/init
"""
CHECK = """[Service]
Type=oneshot
StandardOutput=file:/dev/ttyS0
StandardError=file:/dev/ttyS0
ExecStart=/bin/sh -c 'cd / && md5sum -c --quiet /sums && date >/alive && sync && echo all is whole'
ExecStopPost=/bin/systemctl poweroff

[Install]
WantedBy=multi-user.target
"""


def step(text: str) -> None:
    print(f"== {text}", flush=True)


def run(*command: str, **more: object) -> None:
    subprocess.run(command, check=True, **more)


def make_image(folder: str, prepare: Callable[[str], None] = lambda _: None) -> str:
    """An ext4 file system with a Debian that checks itself when it is up. `prepare` adds to it."""
    root, image = os.path.join(folder, "debian"), os.path.join(folder, "image")
    make_base(root)
    run("chroot", root, "apt-get", "install", "-y", "--no-install-recommends", "systemd-sysv",
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    unit = os.path.join(root, "etc/systemd/system/check.service")
    with open(unit, "w", encoding="ascii") as file:
        file.write(CHECK)
    run("chroot", root, "systemctl", "enable", "check", stderr=subprocess.DEVNULL)
    prepare(root)
    run("sh", "-c", "find usr -type f -print0 | xargs -0 md5sum >sums", cwd=root)
    run("mke2fs", "-q", "-t", "ext4", "-d", root, image, f"{SIZE_MIB}M")
    shutil.rmtree(root)
    return image


def make_initrd(folder: str, kernel: str) -> str:
    """What mounts the disk and hands over to it."""
    root = os.path.join(folder, "initrd.d")
    for name in ("bin", "modules", "proc", "sys", "dev", "new"):
        os.makedirs(os.path.join(root, name))
    shutil.copy(shutil.which("busybox"), os.path.join(root, "bin/busybox"))
    release = os.listdir(os.path.join(kernel, "lib/modules"))[0]
    paths = []
    for name in MODULES:
        listed = subprocess.run(
            ["modprobe", "-d", kernel, "-S", release, "--show-depends", name],
            stdout=subprocess.PIPE, text=True, check=True).stdout
        paths += [line.split()[1] for line in listed.splitlines() if line.startswith("insmod")]
    for place, path in enumerate(dict.fromkeys(paths)):
        with open(path, "rb") as packed:
            module = packed.read()
        if path.endswith(".xz"):
            module = lzma.decompress(module)
        with open(os.path.join(root, f"modules/{place:03}"), "wb") as file:
            file.write(module)
    with open(os.path.join(root, "init"), "w", encoding="ascii") as file:
        file.write(INIT)
    os.chmod(os.path.join(root, "init"), 0o755)
    initrd = os.path.join(folder, "initrd")
    run("sh", "-c", f"find . | cpio -o -H newc --quiet >{initrd}", cwd=root)
    return initrd


def find_kernel() -> str:
    """The folder of an unpacked kernel."""
    run("tools/install.sh", "guest")
    if not glob.glob(KERNELS):
        run("tests/kernel/guest.sh", "-k", "linux-image-6.1.0-*-cloud-amd64", "true")
    return glob.glob(KERNELS)[0]


def start_guest(folder: str, name: str, kernel: str, initrd: str, disk: list[str],
                *more: str) -> tuple[subprocess.Popen[bytes], str]:
    """qemu, with a block node "disk" as `disk` says, and the file of its console."""
    console = os.path.join(folder, f"{name}.console")
    return subprocess.Popen([
        "qemu-system-x86_64", "-M", "q35", "-accel", "tcg,thread=multi", "-cpu", "max,-cx16",
        "-smp", "2", "-m", "512", "-nodefaults", "-no-user-config", "-display", "none",
        "-no-reboot", "-serial", f"file:{console}", "-kernel",
        glob.glob(f"{kernel}/boot/vmlinuz-*")[0], "-initrd", initrd, "-append",
        "console=ttyS0 panic=-1 edd=off systemd.show_status=1", *disk,
        "-device", "virtio-blk-pci,drive=disk", *more]), console


def follow(guest: subprocess.Popen[bytes], console: str, when_up: Callable[[], None]) -> str:
    """What the console says until the guest ends. `when_up` is called once systemd runs there."""
    end, was_up, text = time.monotonic() + BOOT_S, False, ""
    while guest.poll() is None:
        if time.monotonic() > end:
            guest.kill()
            raise TimeoutError(f"the guest has not ended within {BOOT_S} s:\n{text[-3000:]}")
        time.sleep(0.2)
        with open(console, encoding="utf-8", errors="replace") as file:
            text = file.read()
        if not was_up and "Welcome to" in text:
            was_up = True
            when_up()
    if not was_up:
        raise AssertionError(f"the guest never came to systemd:\n{text[-3000:]}")
    return text


def expect_whole(text: str) -> None:
    wrong = [line for line in text.splitlines() if "I/O error" in line or "FAILED" in line]
    if "all is whole" not in text or wrong:
        raise AssertionError("\n".join(wrong) or text[-3000:])
