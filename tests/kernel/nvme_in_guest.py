"""NVMe drives that a node drives itself, in qemu with an IOMMU, on Debian's kernels 6.1 and 6.12.

    bazel run //tests/kernel:nvme_in_guest [-- TEST...]
"""
import os
import shutil
import tempfile
import time
import unittest

from tests.kernel.small_guest import GuestTest, SmallGuest, wait_for, why_no_guest

SMALL, LARGE, BAD, PULLED, SLOW, SHARED = (f"0000:00:1{n}.0" for n in range(6))
BAD_BYTE = 2 << 20  # as lib/env/nvme/drive_test.cc has it
FILES = ["cli/storpoolctl:/bin/storpoolctl", "cli/disk/storpool_disk:/bin/storpool_disk",
         *(f"daemons/{name}/storpool_{name}:/bin/storpool_{name}"
           for name in ("metadata", "node", "client")),
         "lib/env/conformance/device_test:/bin/device_test",
         "lib/env/nvme/drive_test:/bin/drive_test", f"{shutil.which('nbdcopy')}:/bin/nbdcopy",
         "/usr/bin/setpriv:/bin/setpriv.real"]
DEVICE_TEST = "JOINED_TEST_FILES=device_test.cc device_test"  # bazel/joined.bzl
MODULES = "nvme vfio-pci vfio_iommu_type1"
CLUSTER = "cluster /tmp/metadata/cluster"
# What no disk takes is sent again and again, and an emulated network carries little.
FEW_AT_ONCE = "nbdcopy --connections=1 --requests=8 --request-size=65536"
WITHOUT_LOCKING = "setpriv.real --bounding-set -ipc_lock"


def drives(folder: str) -> str:
    """Arguments of qemu. The serial of a drive is its address."""
    with open(f"{folder}/bad.conf", "w", encoding="ascii") as rules:
        rules.write('[inject-error]\nevent = "none"\niotype = "read"\nerrno = "5"\n'
                    f'sector = "{BAD_BYTE // 512}"\n')
    words = []
    for number, address in enumerate((SMALL, LARGE, BAD, PULLED, SLOW, SHARED, "0000:00:15.1")):
        path = f"{folder}/{number}"
        with open(path, "wb") as file:
            file.truncate(2 << 30)
        source = f"blkdebug:{folder}/bad.conf:{path}" if address == BAD else path
        more = {LARGE: ",logical_block_size=4096,physical_block_size=4096",
                SHARED: ",multifunction=on"}.get(address, "")
        words += [f"-drive file={source},format=raw,if=none,id=d{number},cache=unsafe,"
                  "discard=unmap",
                  f"-device nvme,drive=d{number},serial={address},addr={address[8:]}{more}"]
    return " ".join(words)


class OnKernel(GuestTest):
    kernel = ""
    has_iommu = True
    guest: SmallGuest

    @classmethod
    def setUpClass(cls) -> None:
        if why := why_no_guest():
            raise unittest.SkipTest(why)
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        iommu = "-device intel-iommu,intremap=on " if cls.has_iommu else ""
        cls.guest = SmallGuest(cls.kernel, MODULES, FILES, iommu + drives(folder), "intel_iommu=on")
        cls.addClassCleanup(cls.guest.close)
        cls.guest.start()
        wait_for("the kernel has all drives", lambda: cls.guest.run("ls /dev/ng6n1")[0] == 0)

    def logs(self) -> str:
        return self.guest.run("tail -n 25 /tmp/node.log; dmesg | tail")[1]

    def driver_of(self, address: str) -> str:
        return os.path.basename(self.guest.do(f"readlink /sys/bus/pci/devices/{address}/driver"))

    def give_back(self, address: str) -> str:
        """Returns the name of its block device."""
        self.guest.do(f"storpool_disk unbind {address}")
        look = f"basename $(dirname $(dirname $(grep -l {address} /sys/block/*n1/device/serial)))"
        wait_for("the kernel has it", lambda: self.guest.run(look)[1].startswith("nvme"))
        name = next(word for word in self.guest.do(look).split() if "c" not in word)
        wait_for("it has its devices", lambda: self.guest.run(f"ls /dev/ng{name[4:]}")[0] == 0)
        return name

    def refuses(self, address: str, command: str, *texts: str) -> None:
        before = self.driver_of(address)
        code, said = self.guest.run(command)
        self.assertNotEqual(code, 0, said)
        for text in texts:
            self.assertIn(text, said)
        self.assertEqual(self.driver_of(address), before)


class WithIommu(OnKernel):
    def passes(self, command: str, count: int) -> None:
        said = self.guest.do(command, 300)
        self.assertIn(f"[  PASSED  ] {count} test", said)
        self.assertNotIn("SKIPPED", said)

    def test_the_device_suite(self) -> None:
        for address in (SMALL, LARGE):
            name = self.give_back(address)
            self.passes(f"OVERWRITE_DISK=/dev/ng{name[4:]}@1M+4M {DEVICE_TEST}", 8)
            self.guest.do(f"storpool_disk bind {address}")
            self.passes(f"OVERWRITE_DISK=nvme:{address}@1M+4M {DEVICE_TEST}", 8)

    def test_a_bad_sector_and_ranges(self) -> None:
        name = self.give_back(BAD)
        self.passes(f"OVERWRITE_DISK=/dev/ng{name[4:]} drive_test", 2)
        self.guest.do(f"storpool_disk bind {BAD}")
        self.passes(f"OVERWRITE_DISK=nvme:{BAD} drive_test", 2)

    def test_refusals(self) -> None:
        self.refuses(SHARED, f"storpool_disk bind {SHARED}", "shares IOMMU group", "another slot")
        name = self.give_back(BAD)
        self.refuses(BAD, f"storpool_disk info nvme:{BAD}", f"storpool_disk bind {BAD}")
        self.guest.do(f"mke2fs /dev/{name} 1024; mount -t ext4 /dev/{name} /mnt")
        self.refuses(BAD, f"storpool_disk bind {BAD}", f"unmount /dev/{name}")
        self.guest.do("umount /mnt")
        self.refuses(BAD, f"exec 7</dev/{name}; storpool_disk bind {BAD}", "open; stop it")
        self.guest.do(f"storpool_disk bind {BAD}")
        self.refuses(BAD, f"ulimit -l 2048; {WITHOUT_LOCKING} storpool_disk info nvme:{BAD}",
                     "8 MiB", "LimitMEMLOCK")
        said = self.guest.run(f"ulimit -l 8192; {WITHOUT_LOCKING} storpool_disk info nvme:{BAD}")[1]
        self.assertNotIn("cannot open", said)
        self.refuses(BAD, "storpool_disk bind 00:1f.0", "no NVMe drive at 0000:00:1f.0")

    def ctl(self, words: str) -> str:
        return self.guest.do(f"storpoolctl --cluster=/tmp/metadata/cluster {words}")

    def await_disk(self, disk: int, status: str, limit_s: float = 60) -> None:
        ask = f"storpoolctl --cluster=/tmp/metadata/cluster disk {disk} info | grep -E '^status +"
        wait_for(f"disk {disk} is {status}", lambda: self.guest.run(f"{ask}{status}'")[0] == 0,
                 limit_s)

    def start_node(self, *disks: str) -> None:
        self.guest.spawn("node", "storpool_node --id=1 --cluster=/tmp/metadata/cluster "
                                 f"--health_seconds=0 --disks={','.join(disks)}")

    def end_node(self, signal: str) -> None:
        self.guest.signal("node", signal)
        self.guest.do("while grep -qs '^State:.[^Z]' /proc/$(cat /tmp/node.pid)/task/*/status; do "
                      "usleep 50000; done")

    def make_volume(self, disk: int) -> str:
        self.await_disk(disk, "up")
        self.ctl(f"""-f - <<END
placementGroup g{disk} create addDisk {disk}
volume v{disk} create size 32M replication 1 placeAll g{disk}
attach volume v{disk} client 1
END""")
        return f"nbd://127.0.0.1/v{disk}"

    def is_equal(self, uri: str) -> None:
        self.guest.do(f"nbdcopy {uri} - | md5sum | cmp - /tmp/sum")

    def test_a_node(self) -> None:
        guest = self.guest
        self.addCleanup(guest.run, "kill -KILL $(cat /tmp/node.pid); sleep 2")
        guest.do("storpoolctl metadata init /tmp/metadata\n"
                 f"head -c {32 << 20} /dev/urandom | tee /tmp/data | md5sum >/tmp/sum")
        guest.spawn("metadata", "storpool_metadata --folder=/tmp/metadata --http=none")
        guest.spawn("client", "storpool_client --id=1 --cluster=/tmp/metadata/cluster")
        self.ctl(f"disk init /dev/{self.give_back(SMALL)} id 101 {CLUSTER} force yes")
        for address in (SMALL, LARGE, PULLED, SLOW):
            guest.do(f"storpool_disk bind {address}")
        disks = [f"nvme:{SMALL}", f"nvme:{LARGE}@0+1G", f"nvme:{LARGE}@1G+1G", f"nvme:{PULLED}",
                 f"nvme:{SLOW}"]
        for number, disk in enumerate(disks[1:], 102):
            self.ctl(f"disk init {disk} id {number} {CLUSTER}" + " force yes" * (number == 102))
        self.start_node(*disks)
        uris = [self.make_volume(disk) for disk in range(101, 106)]
        self.refuses(SMALL, f"storpool_disk info nvme:{SMALL}", "in use by another process")
        self.refuses(SMALL, f"storpool_disk unbind {SMALL}", "a process is using")
        self.killed_during_a_copy(uris[:3], disks)
        self.falls_silent(uris[4], uris[0])
        self.is_removed(uris[3], uris[1])
        self.end_node("TERM")
        small, large = self.give_back(SMALL), self.give_back(LARGE)
        self.start_node(f"/dev/{small}", f"/dev/{large}@0+1G", f"/dev/ng{large[4:]}@1G+1G")
        for uri in uris[:3]:
            self.is_equal(uri)
        self.end_node("KILL")

    def killed_during_a_copy(self, uris: list[str], disks: list[str]) -> None:
        for disk in (101, 102, 103):
            self.ctl(f"volume v{disk} update bw 4M")
        copies = "".join(f"(nbdcopy /tmp/data {uri} && touch /tmp/copied{uri[-3:]}) & "
                         for uri in uris)
        self.guest.spawn("copy", f"sh -c '{copies} wait'")
        time.sleep(3)
        self.end_node("KILL")
        self.assertNotEqual(self.guest.run("ls /tmp/copied*")[0], 0, "it was over before the kill")
        self.start_node(*disks)
        ended = "ls /tmp/copied10[123] | wc -l"
        wait_for("the copies end", lambda: self.guest.run(ended)[1] == "3", 180)
        for disk, uri in enumerate(uris, 101):
            self.ctl(f"volume v{disk} update bw -")
            self.is_equal(uri)

    def falls_silent(self, uri: str, other: str) -> None:
        limits = dict.fromkeys(("bps_rd", "bps_wr", "iops", "iops_rd", "iops_wr"), 0)
        self.guest.monitor("block_set_io_throttle", device="d4", bps=1, **limits)
        began = time.monotonic()
        self.guest.spawn("slow", f"{FEW_AT_ONCE} /tmp/data {uri}")
        self.is_equal(other)
        self.await_disk(105, "ejected", 35)
        print(f"a silent drive was out after {time.monotonic() - began:.1f} s")
        group = self.guest.do(f"basename $(readlink /sys/bus/pci/devices/{SLOW}/iommu_group)")
        wait_for("it is let go", lambda: self.guest.run(f"true </dev/vfio/{group}")[0] == 0, 40)
        print(f"and switched off after {time.monotonic() - began:.1f} s")
        self.assertLess(time.monotonic() - began, 40)
        self.is_equal(other)

    def is_removed(self, uri: str, other: str) -> None:
        self.guest.spawn("load", f"sh -c 'while {FEW_AT_ONCE} /tmp/data {uri}; do true; done'")
        time.sleep(2)
        times = self.guest.do("read a _ </proc/uptime\n"
                              f"echo 1 >/sys/bus/pci/devices/{PULLED}/remove\n"
                              "read b _ </proc/uptime; echo $a $b").split()
        took_s = float(times[1]) - float(times[0])
        print(f"remove took {took_s:.2f} s")
        self.assertLess(took_s, 1)
        self.await_disk(104, "ejected")
        self.guest.do("grep 'the drive is gone' /tmp/node.log")
        self.is_equal(other)


class WithoutIommu(OnKernel):
    has_iommu = False

    def test_refusals(self) -> None:
        for command in (f"bind {SMALL}", f"info nvme:{SMALL}"):
            self.refuses(SMALL, f"storpool_disk {command}", "not behind an IOMMU", "intel_iommu=on")


class Linux61(WithIommu):
    kernel = "6.1"


class Linux612(WithIommu):
    kernel = "6.12"


class Linux61WithoutIommu(WithoutIommu):
    kernel = "6.1"


class Linux612WithoutIommu(WithoutIommu):
    kernel = "6.12"


if __name__ == "__main__":
    unittest.main(verbosity=2, defaultTest=["Linux61", "Linux612", "Linux61WithoutIommu",
                                            "Linux612WithoutIommu"])
