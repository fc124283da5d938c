"""Runs every `sh` and `cron` block of the manual against real daemons.

The blocks of a case are run by one bash. Only what belongs to this machine is replaced:
directories, drives, ports, `systemctl` and `ssh`. A command that fails, or does not end in time,
fails the test.
"""
import contextlib
import glob
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

from tests.docs import manual, stand_ins
from tests.integration.fixture import only_if_long
from tools.cluster import free_port
from tools.local_hosts import LocalHost, free_ports

INSTALL = "docs/operations/install.md"
BY_HAND = "docs/operations/manual-setup.md"
# These continue the example cluster of INSTALL, in this order.
PAGES = ("docs/operations/volumes.md", "docs/integrations/qemu.md", "docs/operations/placement.md",
         "docs/operations/journals.md", "docs/operations/disks.md",
         "docs/operations/monitoring.md", "docs/operations/security.md",
         "docs/operations/disk-encryption.md", "docs/operations/shutdown.md",
         "docs/operations/disaster-recovery.md", "docs/operations/upgrade.md")
ROTATION = "docs/operations/secret-rotation.md"  # restarts each etcd member three times
PROGRAMS = ("daemons/metadata/storpool_metadata", "daemons/node/storpool_node",
            "daemons/client/storpool_client", "cli/storpoolctl", "cli/disk/storpool_disk")
LIMIT_S = 600

PRELUDE = """
set -eu
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
await() {
  local end=$((SECONDS + 90))
  until "$@" >/dev/null 2>&1; do
    if ((SECONDS > end)); then
      echo "still not true: $*"
      storpoolctl explain
      return 1
    fi
    sleep 0.1
  done
}
has_no_warning() {
  storpoolctl status check && storpoolctl -j status | tr -d ' \\n' | grep -F '"warnings":[]'
}
is_running() { storpoolctl -r service list | grep -P "^$1\\t$2\\trunning"; }
is_down() { storpoolctl -r service list | grep -P "^server\\t$1\\t(?!running)"; }
is_up() { storpoolctl -r disk list | grep -P "^$1\\t.*\\t(up|syncing)\\t"; }
"""


def commands(page):
    """(number, line, host) for each line of the blocks for a shell or for cron. A block runs on
    host1, up to a line "# on HOST:". What cron would run at its time is run once."""
    inside = host = ""
    for number, line in enumerate(pathlib.Path(page).read_text(encoding="utf-8").splitlines(), 1):
        if line.startswith("```"):
            inside, host = line[3:], "host1"
        elif inside == "sh" and (named := re.fullmatch(r"# on (\w+):", line)):
            host = named[1]
        elif inside == "sh":
            yield number, line, host
        elif inside == "cron":
            yield number, line.split(None, 5)[5].replace("\\%", "%"), host


def announce(page, number):
    return f'echo "$SECONDS s: {page}:{number}"'


def waits_after(line):
    """For a daemon that the line starts or stops by hand. People are not as fast as a script."""
    if stopped := re.match(r"kill \$node(\d+);", line):
        return [f"await is_down {stopped[1]}"]
    if line.startswith("storpool_metadata "):
        return ["await storpoolctl status"]
    if client := re.match(r"storpool_client --id=(\d+)", line):
        return [f"await is_running client {client[1]}"]
    if line.startswith("storpool_node "):
        return [f"await is_up {disk}" for disk in re.findall(r"/disk(\d+)", line)]
    return []


class UserGuideTest(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(
            tempfile.TemporaryDirectory(prefix="guide-", dir=os.environ.get("TEST_TMPDIR")))
        self.bin = pathlib.Path(self.folder, "bin")
        self.bin.mkdir()
        for program in PROGRAMS:
            (self.bin / os.path.basename(program)).symlink_to(os.path.abspath(program))
        for name in ("systemctl", "ssh"):
            (self.bin / name).write_text(f"#!/bin/sh\nPYTHONPATH={os.getcwd()} exec "
                                         f'{sys.executable} -B {stand_ins.__file__} {name} "$@"\n')
            (self.bin / name).chmod(0o755)

    def bash(self, lines):
        path = f"{self.bin}:/usr/sbin:/usr/bin:/sbin:/bin"
        done = subprocess.run(["bash", "-c", PRELUDE + "\n".join(lines)], cwd=self.folder,
                              text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              timeout=LIMIT_S, check=False, env={"PATH": path, "HOME": self.folder})
        print(done.stdout)
        self.assertEqual(done.returncode, 0, done.stdout[-2000:])

    def on_host(self, host, line):
        """`line` with the host's own files. Each drive that it names is there, and is at first
        blank."""
        def drive(name):
            path = pathlib.Path(f"{host.directory}.{name[1]}")
            if not path.exists():
                with path.open("wb") as file:
                    file.truncate((128 if "nvme" in name[1] else 512) << 20)
            return str(path)

        for printed, own in {"/etc/storpool.conf": f"{host.directory}/storpool.conf",
                             "/etc/storpool/": f"{host.directory}/",
                             "/var/lib/storpool": host.directory, "/srv": f"{host.directory}.srv",
                             "127.0.0.1:10809": f"{host.ip}:{self.port + 3}"}.items():
            line = line.replace(printed, own)
        return re.sub(r"/dev/(sd\w|nvme\w+)", drive, line)

    def switch_off(self, host):
        host.kill()
        for daemon in stand_ins.daemons_of(f"{host.directory}/storpool.conf").values():
            with contextlib.suppress(ProcessLookupError):
                daemon.kill()
            daemon.wait()

    def install(self):
        self.port = free_ports()
        programs = {"storpoolctl": str(self.bin / "storpoolctl")}
        hosts, token = {}, ""
        for number in (1, 2, 3):
            host = hosts[f"host{number}"] = LocalHost(self.folder, programs, number, self.port)
            self.addCleanup(self.switch_off, host)
            heading = "Join the other hosts" if token else "Create the cluster"
            line = manual.blocks(INSTALL, heading)[0]
            words = self.on_host(host, line).replace("TOKEN", token).split()[2:]
            token = host.start(*words, *host.words).get("token", token)
            os.mkdir(f"{host.directory}.srv")
            os.makedirs(f"{host.directory}/storpool.conf.d", exist_ok=True)  # as the package does
        return hosts

    def follow(self, pages):
        hosts = self.install()

        def on(name):
            return f"export STORPOOL_CONFIG={hosts[name].directory}/storpool.conf"

        lines = [on("host1"), "await has_no_warning"]
        for page in (INSTALL, *pages):
            for number, line, name in commands(page):
                lines += [announce(page, number), on(name), self.on_host(hosts[name], line)]
            lines += [on("host1"), "await storpoolctl status check"]
        self.bash(lines)

    def test_no_page_with_commands_is_left_out(self):
        pages = glob.glob("docs/**/*.md", recursive=True)
        self.assertCountEqual([page for page in pages if any(commands(page))],
                              (INSTALL, BY_HAND, *PAGES, ROTATION))

    def test_only_the_manual_setup_starts_daemons_by_hand(self):
        for page in (INSTALL, *PAGES, ROTATION):
            for number, line, _ in commands(page):
                self.assertNotRegex(line, r"^(storpool_(metadata|node|client)|kill) ",
                                    f"{page}:{number}")

    def test_the_pages_on_installed_hosts(self):
        self.follow(PAGES)

    @only_if_long
    def test_the_rotation_on_installed_hosts(self):
        self.follow([ROTATION])

    def test_the_manual_setup(self):
        lines = []
        for number, line, _ in commands(BY_HAND):
            lines += [announce(BY_HAND, number), line, *waits_after(line)]
        text = re.sub("/var/lib/storpool|/srv", self.folder, "\n".join(lines))
        for address in set(re.findall(r"127\.0\.0\.1:\d+", text)):
            text = re.sub(rf"{address}\b", f"127.0.0.1:{free_port()}", text)
        self.bash([text.replace("size 10G", "size 768M sparse"), "await storpoolctl status check"])


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
