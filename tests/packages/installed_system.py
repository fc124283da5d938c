"""A bare Debian with the storpool package and what it recommends."""
import argparse
import contextlib
import glob
import os
import shutil
import signal
import subprocess
import sys
import tempfile

from tests.packages.bare_debian import make_base
from tests.packages.machine import Machine


def prepare(stack: contextlib.ExitStack, description: str, more: str = "") -> tuple[str, str]:
    """Reads the command line. Returns a scratch directory and the system's overlay layers."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--base", type=os.path.abspath, help="keeps the bare Debian there")
    parser.add_argument("--package", help="a .deb; default: one of this build's programs")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended"))
    folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="storpool-hosts-"))
    if not options.package:
        subprocess.run(["tools/packages", "--system-libraries", f"--out={folder}"], check=True,
                       env={**os.environ, "DPKG_DEB_COMPRESSOR_TYPE": "none"})
        options.package, = glob.glob(f"{folder}/storpool_*.deb")
    base = options.base or os.path.join(folder, "base")
    if not os.path.isdir(base):
        make_base(base)
    installed = Machine("installed", base, folder)
    stack.callback(installed.scrap)
    shutil.copy(options.package, os.path.join(installed.changes, "storpool.deb"))
    installed.prepare(f"apt-get -qq update; apt-get -qq install -y /storpool.deb {more} "
                      ">/dev/null; rm /storpool.deb; apt-get clean")
    return folder, f"{installed.changes}:{base}"
