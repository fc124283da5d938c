#!/usr/bin/env python3
"""Points this clone at the Bazel disk cache that a user's clones share, and trims that cache.

The cache is libstorpool/bazel in $XDG_CACHE_HOME (default: ~/.cache). STORPOOL_CACHE_GIB sets its
size (default: 20); with 0 this clone uses no cache. ./quickstart.sh and ./test.sh run this.

Bazel's cache keys omit the system's compilers, headers and libraries, so the cache is emptied when
one of those packages changes its version. Systems without dpkg get no cache.
"""
import argparse
import contextlib
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

BAZELRC = Path(__file__).resolve().parent.parent / ".cache/bazelrc"
TOOLCHAIN = ("g++*", "gcc*", "clang-[0-9]*", "binutils", "protobuf-compiler*", "lib*-dev",
             "*-cpp-dev", "nlohmann-*-dev")


def installed_versions() -> dict[str, str]:
    """The version of each package that can affect a build."""
    listed = subprocess.run(["dpkg-query", "--show", *TOOLCHAIN], capture_output=True, text=True,
                            check=False)
    # The compiler in use need not come from a package.
    gcc = subprocess.getoutput(f"{os.environ.get('CC', 'gcc')} -dumpfullversion")
    return parse_versions(f"{listed.stdout}\ncompiler {gcc}")


def parse_versions(text: str) -> dict[str, str]:
    """Reads lines of "PACKAGE VERSION"; a package that is not installed has no version."""
    return {words[0]: words[1] for words in map(str.split, text.splitlines()) if len(words) == 2}


def trim(cache: Path, limit_bytes: int) -> None:
    """Deletes the least recently used entries beyond the limit. Builds may run meanwhile."""
    entries = []
    for path in (*cache.glob("ac/**/*"), *cache.glob("cas/**/*")):
        with contextlib.suppress(FileNotFoundError):
            if path.is_file():
                status = path.stat()
                entries.append((max(status.st_atime, status.st_mtime), status.st_size, path))
    total = 0
    for _, size, path in sorted(entries, reverse=True):
        total += size
        if total > limit_bytes:
            path.unlink(missing_ok=True)


def maintain(cache: Path, limit_bytes: int, versions: dict[str, str]) -> list[str]:
    """Trims or empties the cache. Returns the packages that changed since the last call."""
    cache.mkdir(parents=True, exist_ok=True)
    record = cache / "packages.txt"
    known = parse_versions(record.read_text()) if record.exists() else {}
    changed = [name for name, version in versions.items() if known.get(name, version) != version]
    trim(cache, 0 if changed else limit_bytes)
    record.write_text("".join(f"{name} {version}\n"
                              for name, version in (known | versions).items()))
    return changed


def main() -> None:
    argparse.ArgumentParser(description=__doc__,
                            formatter_class=argparse.RawDescriptionHelpFormatter).parse_args()
    size = os.environ.get("STORPOOL_CACHE_GIB", "20")
    if not size.isdecimal():
        sys.exit(f"STORPOOL_CACHE_GIB must be a whole number of GiB, not '{size}'")
    if int(size) == 0 or not shutil.which("dpkg-query"):
        BAZELRC.unlink(missing_ok=True)
        return
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "libstorpool/bazel")
    if changed := maintain(cache, int(size) << 30, installed_versions()):
        print(f"Emptied {cache}, because these packages changed: {', '.join(changed)}.\n"
              "Run 'bazel clean' in clones that were built before the change.")
    BAZELRC.parent.mkdir(exist_ok=True)
    # Without the guard, a file that is edited during a build leaves a wrong entry for all clones.
    BAZELRC.write_text(f"build --disk_cache={shlex.quote(str(cache))}\n"
                       "build --experimental_guard_against_concurrent_changes\n")


if __name__ == "__main__":
    main()
