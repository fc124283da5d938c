"""Installs the Debian packages on fresh machines and runs the manual's clusters there, as they
stand in it: on one machine, through upgrade, power cut, removal and purge, and on three.

Usage: bazel run //tests/packages:fresh_machines [-- --base=FOLDER]

Wants root, some minutes, 2 GB in the folder for temporary files, and Debian's mirror, the one that
apt is set to here. --base keeps the bare Debian there and takes it from there the next time.
"""
import argparse
import contextlib
import glob
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time

from tests.docs import manual
from tests.packages.bare_debian import make_base
from tests.packages.machine import Machine

INSTALL = "docs/operations/manual-setup.md"
DISK_BYTES = 768 << 20  # sparse
KNOWN_S = 60
IO = ["qemu-io", "-f", "raw", "nbd://127.0.0.1:10809/db1", "-c"]
UNITS = "storpool_client storpool_node storpool_node@2 storpool_node@3 storpool_metadata"


def step(text: str) -> None:
    print(f"== {text}", flush=True)


def expect(found: object, wanted: object, what: str) -> None:
    if found != wanted:
        raise AssertionError(f"{what}: {found!r}, not {wanted!r}")


def make_packages(folder: str) -> None:
    """The packages, and below next/ the same ones as a later release."""
    subprocess.run(["tools/packages", f"--out={folder}"], stdout=subprocess.DEVNULL, check=True)
    os.makedirs(os.path.join(folder, "next"))
    for deb in glob.glob(os.path.join(folder, "*.deb")):
        tree = os.path.join(folder, "tree")
        subprocess.run(["dpkg-deb", "-R", deb, tree], check=True)
        subprocess.run(["sed", "-i", r"s/^Version: .*/&+next/; s/(= \([^)]*\))/(= \1+next)/",
                        os.path.join(tree, "DEBIAN/control")], check=True)
        subprocess.run(["dpkg-deb", "-Znone", "-b", tree, os.path.join(folder, "next")],
                       stdout=subprocess.DEVNULL, check=True)
        shutil.rmtree(tree)


def until_disks_are_up(machine: Machine, count: int) -> None:
    end = time.monotonic() + KNOWN_S
    while True:
        disks = machine.run("storpoolctl -r disk list", may_fail=True)
        if sum("up" in line.split("\t") for line in disks.splitlines()) == count:
            return
        if time.monotonic() > end:
            raise TimeoutError(f"{count} disks are not up after {KNOWN_S} s:\n{disks}\n" +
                               machine.run("journalctl --no-pager -u 'storpool_*' | tail -40"))
        time.sleep(0.2)


def processes(machine: Machine) -> list[str]:
    return machine.run(f"systemctl show --property=MainPID --value {UNITS}").split()


def data_files(machine: Machine) -> str:
    """A digest of each file that belongs to the cluster, on the machine and on its disks."""
    return machine.run("find /var/lib/storpool /etc/storpool -type f | sort | xargs sha256sum; "
                       "sha256sum /dev/sd?")


def install(machine: Machine, packages: str) -> None:
    step("apt installs the package, and what it depends on")
    shutil.copytree(packages, os.path.join(machine.changes, "packages"))
    machine.prepare("apt-get -qq update; apt-get -qq install --no-install-recommends -y "
                    "/packages/storpool_*.deb >/dev/null")


def one_machine(machine: Machine) -> None:
    step("the package starts nothing by itself")
    for name in ("sdb", "sdc", "sdd"):
        machine.add_disk(name, DISK_BYTES)
    machine.boot()
    expect(processes(machine), ["0"] * 5, "daemons after the installation")
    machine.run("systemctl start storpool_node && exit 1; "
                "journalctl -u storpool_node | grep 'give --id'; systemctl stop storpool_node")

    step("the manual's cluster on one machine")
    for block in manual.blocks(INSTALL, "One host"):
        machine.run(block)
    until_disks_are_up(machine, 3)
    machine.run(manual.blocks(INSTALL, "Create a volume")[0])
    machine.reach(*IO, "write -P 7 0 16M")
    owners = machine.run("stat -c %U " + " ".join(f"/proc/{pid}" for pid in processes(machine)))
    expect(set(owners.split()), {"storpool"}, "the user of the daemons")

    step("nodes have no rights, and ask the helper about their drives")
    machine.run("(storpoolctl disk 101 locate 2>&1 || true) | grep 'no LED for the bay'; "
                "test $(systemctl show --property=NAccepted --value storpool_drives.socket) -ge 4")


def upgrade(machine: Machine) -> None:
    step("an upgrade restarts no daemon")
    before = processes(machine)
    machine.run("apt-get -qq install -y /packages/next/storpool_*.deb", online=True)
    expect(processes(machine), before, "processes after the upgrade")
    machine.reach(*IO, "read -P 7 0 16M")

    step("a power cut: all comes back by itself")
    machine.stop()
    machine.boot()
    machine.reach(*IO, "read -P 7 0 16M")
    until_disks_are_up(machine, 3)


def program(machine: Machine) -> None:
    step("the C program of bindings/c")
    source, = manual.blocks("bindings/c/README.md", "libstorpool.so: volumes for any program")
    machine.run("apt-get -qq install --no-install-recommends -y gcc libc6-dev pkg-config "
                "/packages/next/libstorpool*.deb", online=True)
    machine.run(f"cat > program.c <<'END'\n{source}END\n"
                "gcc program.c $(pkg-config --cflags --libs libstorpool) -o program\n"
                "storpoolctl volume db2 create size 1G template three")
    expect(machine.run("./program"), "kept", "what the C program read")


def removal(machine: Machine) -> None:
    step("removal stops the daemons; neither it nor a purge touches data")
    machine.run("apt-get -qq remove -y storpool")
    expect(processes(machine), ["0"] * 5, "daemons after the removal")
    before = data_files(machine)
    machine.run("apt-get -qq purge -y storpool; test ! -e /etc/storpool.conf")
    expect(data_files(machine), before, "data after the purge")
    machine.run(f"apt-get -qq install -y /packages/storpool_*.deb; systemctl start {UNITS}",
                online=True)
    until_disks_are_up(machine, 3)
    machine.reach(*IO, "read -P 7 0 16M")


def three_machines(stack: contextlib.ExitStack, lower: str, folder: str) -> None:
    step("the manual's cluster on three machines")
    settings, metadata, node = manual.blocks(INSTALL, "Several hosts")
    machines = [Machine(f"host{number}", lower, folder) for number in (1, 2, 3)]
    for machine in machines:
        stack.callback(machine.scrap)
        machine.add_disk("sdb", DISK_BYTES)
        machine.boot()
        machine.run(f"cat > /etc/storpool.conf.d/home.conf <<'END'\n{settings}END")
    first = machines[0]
    first.connect(machines[1:], [f"10.0.0.{number}" for number in (1, 2, 3)])
    first.run(metadata)
    cluster = first.run("cat /var/lib/storpool/metadata/cluster")
    for number, machine in enumerate(machines, 1):
        machine.run("install -o storpool -m 600 /dev/stdin /etc/storpool/cluster "
                    f"<<'END'\n{cluster}\nEND")
        machine.run(node.replace("id 101", f"id {number}01"))
    until_disks_are_up(first, 3)
    first.run(manual.blocks(INSTALL, "Create a volume")[0])
    first.reach(*IO, "write -P 8 0 16M")
    machines[2].stop()
    first.reach(*IO, "read -P 8 0 16M")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--base", type=os.path.abspath)
    options = parser.parse_args()
    # A stop from outside cleans up, too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended"))
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="storpool-packages-"))
        packages = os.path.join(folder, "packages")
        step("the packages")
        make_packages(packages)
        base = options.base or os.path.join(folder, "base")
        if not os.path.isdir(base):
            step("a bare Debian")
            make_base(base)
        installed = Machine("installed", base, folder)
        stack.callback(installed.scrap)
        install(installed, packages)
        lower = f"{installed.changes}:{base}"
        machine = Machine("home", lower, folder)
        stack.callback(machine.scrap)
        for part in (one_machine, upgrade, program, removal):
            part(machine)
        machine.scrap()
        three_machines(stack, lower, folder)
    print("all is as the manual says")


if __name__ == "__main__":
    main()
