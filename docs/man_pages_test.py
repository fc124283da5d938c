"""The man pages of the daemons say what their --help says, and all man pages are well-formed.

`bazel run //docs:man_pages_test` in a workspace writes the daemons' pages anew instead.
Arguments: the daemons.
"""
import os
import re
import shutil
import subprocess
import sys
import unittest

FOLDER = "docs/man"
DAEMONS = {os.path.basename(path): path for path in sys.argv[1:]}
WORKSPACE = os.environ.get("BUILD_WORKSPACE_DIRECTORY")

ABOUT = {
    "storpool_metadata": (
        "the metadata daemon of a libstorpool cluster",
        "Manages cluster membership, volumes and data placement, and stores them in the directory "
        "created by\n.BR \"storpoolctl metadata init\" .\nIt is not on the data path: while it is "
        "down, I/O continues until a node or disk fails."),
    "storpool_node": (
        "the storage daemon of a libstorpool cluster",
        "Stores data on disks formatted by\n.BR \"storpoolctl disk init\" .\nA disk is "
        "identified by its contents, not its path, so disks can move between nodes."),
    "storpool_client": (
        "the client daemon of a libstorpool cluster",
        "Serves the volumes attached with\n.BR \"storpoolctl attach\" .\nEach is exported by name "
        "over NBD; on Linux also as a block device,\n.IR /dev/storpool/ NAME."),
    "storpool_bridge": (
        "the backup daemon of a libstorpool cluster",
        "Runs backups, restores and schedules, and follows the backups of another site. Each "
        "location that was added with\n.B \"storpoolctl location NAME add\"\nneeds a file\n"
        ".IR /etc/storpool/locations/ NAME.conf\nwith URL, and optionally AWS_ACCESS_KEY_ID, "
        "AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN, AWS_REGION, CA_FILE, PROXY, KEY_FILE, "
        "MIN_AGE_DAYS and POLL_SECONDS. Of several bridges one works, and the others wait to "
        "take over.\n"
        ".SH COMMANDS\nThese need no cluster. SOURCE is a location's file, a directory, or the URL "
        "of a bucket, with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment, and "
        "AWS_SESSION_TOKEN, AWS_REGION and AWS_CA_BUNDLE if needed. "
        "Each takes \\-\\-key_file=FILE, and exits with 1 "
        "if it fails or finds damage, and with 2 for wrong usage.\n"
        ".TP\n.B storpool_bridge list SOURCE\nLists the backups.\n"
        ".TP\n.B storpool_bridge verify SOURCE\nDownloads and checks all data.\n"
        ".TP\n.B storpool_bridge restore SOURCE BACKUP FILE\n"
        "Writes a backup to a new sparse file. "
        "With \\-\\-partial it saves what is left of a damaged backup, lists the missing ranges, "
        "and exits with 3 if there are any."),
    "storpool_pod": (
        "runs a host of a libstorpool cluster in a Kubernetes pod",
        "The Helm chart starts it. It creates or joins the cluster, supervises the daemons, and "
        "keeps the chart's Secrets. After SIGTERM a storage host goes on serving until the cluster "
        "can spare it."),
    "storpool_csi": (
        "volumes of a libstorpool cluster for Kubernetes",
        "A Container Storage Interface (CSI) driver. The controller creates and attaches "
        "volumes; the node service mounts them through the local client daemon. "
        "The Helm chart is in\n.IR /usr/share/storpool/chart ,\nand manifests generated from it "
        "are in\n.IR /usr/share/storpool/kubernetes ."),
}
FILES = """.SH FILES
.TP
.B /etc/storpool.conf
Each option can be set as KEY=VALUE, under the setting name shown above, here or in
.BR /etc/storpool.conf.d/*.conf .
Lines below [HOST] apply only to that machine. The environment overrides the files; the command \
line overrides both.
The option \\-\\-config=FILE or the variable STORPOOL_CONFIG names another file.
"""
END = """.SH SIGNALS
SIGTERM and SIGINT stop the daemon cleanly.
.SH EXIT STATUS
0 after a clean stop; 1 if it could not start or had to stop, with the reason on standard error.
.SH SEE ALSO
.BR storpoolctl (8){}
"""


def roff(text):
    text = text.replace("\\", "\\e").replace("-", "\\-")
    return "\\&" + text if text.startswith((".", "'")) else text


def flags_of(program):
    """[(name, help)] as --help says them."""
    said = subprocess.run([program, "--help"], stdout=subprocess.PIPE, text=True, env={},
                          check=True).stdout
    found = re.findall(r"^  --(\w+)=VALUE\n((?:      .*\n)+)", said, re.MULTILINE)
    return [(name, " ".join(text.split())) for name, text in found]


def page_of(name):
    summary, description = ABOUT[name]
    page = (f'.\\" Made by bazel run //docs:man_pages_test; change daemons/ instead.\n'
            f'.TH {name.upper()} 8 "" "libstorpool" "System administration"\n'
            f".SH NAME\n{name} \\- {summary}\n.SH SYNOPSIS\n.B {name}\n[OPTIONS]\n"
            f".SH DESCRIPTION\n{description}\n.SH OPTIONS\n")
    for flag, text in flags_of(DAEMONS[name]):
        page += f".TP\n.BI \\-\\-{roff(flag)}= VALUE\n{roff(text)}\n"
    if name not in ("storpool_pod", "storpool_csi"):
        page += (".TP\n.B \\-\\-check\nOnly loads the settings, also while the daemon runs. Exits "
                 "with 0 if it would start with them, with 2 if this machine lacks an address to "
                 "listen at, and otherwise with 1. Disks, stores and ports are not opened.\n")
    page += (".TP\n.B \\-\\-help\nPrints these options.\n"
             ".TP\n.B \\-\\-version\nPrints the release.\n")
    others = "".join(f",\n.BR {other} (8)" for other in sorted(ABOUT) if other != name)
    return page + FILES + END.format(others)


class ManPagesTest(unittest.TestCase):
    def test_daemons_pages_say_what_their_help_says(self):
        self.assertEqual(set(DAEMONS), set(ABOUT))
        for name in ABOUT:
            page, path = page_of(name), os.path.join(FOLDER, name + ".8")
            if WORKSPACE:
                with open(os.path.join(WORKSPACE, path), "w", encoding="utf-8") as f:
                    f.write(page)
                continue
            with open(path, encoding="utf-8") as f:
                self.assertEqual(f.read(), page, f"{path} is not what {name} --help says")

    def test_pages_are_well_formed(self):
        self.assertTrue(shutil.which("mandoc"), "tools/install.sh test installs mandoc")
        pages = sorted(os.listdir(FOLDER))
        self.assertEqual(len(pages), len(ABOUT) + 3)
        for page in pages:
            done = subprocess.run(["mandoc", "-T", "lint", "-W", "warning",
                                   os.path.join(FOLDER, page)], stdout=subprocess.PIPE,
                                  stderr=subprocess.STDOUT, text=True, check=False)
            # A page without a date: the package has one.
            said = [line for line in done.stdout.splitlines() if "missing date" not in line]
            self.assertEqual(said, [], page)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
