"""A volume grows while a guest of QEMU uses it."""
import subprocess
import unittest

from tests.integration.aging import AgedCluster
from tests.integration.fixture import MIB, VOLUME


class QemuIo:
    """QEMU's own NBD client, as a running guest has it: told one command after the other."""

    def __init__(self, address: str, export: str):
        host, port = address.rsplit(":", 1)
        options = (f"driver=nbd,server.type=inet,server.host={host},server.port={port},"
                   f"export={export},reconnect-delay=30")
        self.process = subprocess.Popen(["qemu-io", "--image-opts", options],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, text=True)

    def end(self, commands: list[str]) -> str:
        return self.process.communicate("\n".join([*commands, "quit"]) + "\n", timeout=60)[0]

    def say(self, command: str) -> None:
        self.process.stdin.write(command + "\n")
        self.process.stdin.flush()

    def hear(self, text: str) -> None:
        """Reads on until this was said."""
        heard = ""
        while text not in heard:
            more = self.process.stdout.read(1)
            if not more:
                raise AssertionError(f"{text!r} was never said, but {heard!r}")
            heard += more


class GrowthTest(unittest.TestCase):
    def test_a_guest_that_connects_anew_takes_the_new_size(self):
        with AgedCluster(size_mib=64) as cluster:
            guest = QemuIo(cluster.nbd_address, VOLUME)
            guest.say("write -P 7 0 1M")
            guest.hear("1 MiB")
            cluster.ctl("volume", VOLUME, "update", "size", "128M")
            guest.say("truncate 128M")
            guest.hear("Cannot grow")
            cluster.ctl("attach", "reconnect", "volume", VOLUME)
            said = guest.end(["read -P 7 0 1M", "truncate 128M", "write -P 8 127M 1M", "length"])
            self.assertNotIn("rror", said)
            self.assertNotIn("failed", said)
            self.assertIn("128 MiB", said)
            subprocess.run(["qemu-io", "-r", "-f", "raw", "-c", f"read -P 8 {127 * MIB} 1M",
                            cluster.nbd_uri(VOLUME)], check=True)


if __name__ == "__main__":
    unittest.main()
