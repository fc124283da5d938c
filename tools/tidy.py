#!/usr/bin/env python3
"""Runs clang-tidy, ruff and mypy over the sources that are new since the first release.

Usage: tools/tidy.py [--unreleased | FILE...]

Without FILE it checks all that tests/lint/released_files.txt does not name. --unreleased leaves out
C and C++ files that the latest release, which passed the same checks, has too: unchanged, moved, or
with other includes.

Installs what is missing. Prints the findings, and one line "ok ..." or "FAIL ..." for each C++
source, for ruff and for mypy; exits 1 if any failed. C++ needs the headers that a build generates.
"""
import concurrent.futures
import functools
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT))

from tests.lint import released  # noqa: E402  below the root
from tests.lint.source_tree import SourceTree  # noqa: E402

WHEELS = Path(os.environ.get("STORPOOL_WHEELS", "/var/tmp/storpool-wheels"))
LATEST_RELEASE = "d4d8588"
PLANTED = "tests/canary/"  # Defects that tests/canary/run.sh names as FILE.
KEPT = re.compile(r"tests/released/[0-9a-f]{7,}/")  # Programs of a release stay as they were.
# Other people's headers lie below /usr/include, so these options are all that a source needs.
# <storpool.h> is where programs in C find it once it is installed.
INCLUDES = ["-iquote", ".", "-iquote", ".bazel/bin", "-isystem", ".bazel/bin/proto",
            "-isystem", "bindings/c", "-I", "bindings/cpp"]
FIO_ENGINE, FIO = "bindings/fio/engine.c", WHEELS / "fio"
FIO_OPTIONS = ["-std=gnu11", "-D_GNU_SOURCE", "-isystem", str(FIO), "-include", "config-host.h"]
# The analyzer takes as long as all other checks together; the sanitizers look for the same defects.
FAST = "--checks=-clang-analyzer-*"
GROUP_FILES = 16  # Folders with fewer are checked together.
PROGRAM = re.compile(r"\bint (main|LLVMFuzzerTestOneInput)\(")


def run(*command: str) -> tuple[bool, str]:
    """Returns whether the command succeeded, and what it printed."""
    done = subprocess.run(command, cwd=ROOT, text=True, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return done.returncode == 0, done.stdout.strip()


@functools.cache
def gcc_directory() -> Path:
    """Where the C++ library of the build is, as in bazel/local_tools.bzl."""
    return Path(run(os.environ.get("CC", "gcc"), "-print-libgcc-file-name")[1]).resolve().parent


def is_test(path: str) -> bool:
    """Whether functions need no annotations there."""
    return path.endswith("_test.py") or (
        path.startswith("tests/") and not path.startswith(PLANTED))


def unreleased(paths: list[str]) -> list[str]:
    """Drops unchanged C and C++ files, unless the checks changed or git lacks the release."""
    known, diff = run("git", "diff", "-M", "-l0", "-U0", "-I^#include", "--no-prefix",
                      LATEST_RELEASE, "--")
    names = {*re.findall(r"(?m)^\+\+\+ (\S+)", diff),
             *run("git", "ls-files", "--others", "--exclude-standard")[1].split()}
    if not known or ".clang-tidy" in names:
        return paths
    return [path for path in paths if path in names or path.endswith(".py")]


def included_path(name: str) -> str:
    """The file of an include. Public C++ headers are included by their installed names."""
    return f"bindings/cpp/{name[1:-1]}" if name.startswith("<storpool/") else name.strip('"')


def translation_units(tree: SourceTree, chosen: list[str]) -> list[str]:
    """The chosen sources; and for each chosen header that none of them reaches, one that does."""
    includes = {file.path: {included_path(name) for _, name in file.includes()}
                for file in tree.cpp()}

    def reached(path: str) -> set[str]:
        found, ahead = {path}, [path]
        while ahead:
            new = includes.get(ahead.pop(), set()) - found
            found |= new
            ahead += new
        return found

    units = [path for path in chosen if path.endswith((".c", ".cc"))]
    covered = {path for unit in units for path in reached(unit)}
    for header in chosen:
        if header.endswith(".h") and header not in covered:
            unit = next((path for path in includes
                         if path.endswith((".c", ".cc")) and header in reached(path)), header)
            units.append(unit)
            covered |= reached(unit)
    return units


def clang_tidy(unit: str, chosen: list[str]) -> tuple[bool, str]:
    """Checks one source with the headers that it includes; reports the chosen files only."""
    lines = json.dumps([{"name": path} for path in chosen])
    good, output = run("clang-tidy-22", "--quiet", "--config-file=.clang-tidy", FAST,
                       f"--line-filter={lines}", unit, "--",
                       "-std=c99" if unit.endswith(".c") else "-std=c++23", *INCLUDES,
                       f"--gcc-install-dir={gcc_directory()}",
                       *(FIO_OPTIONS if unit == FIO_ENGINE else []))
    output = re.sub(r"\d+ warnings? generated\.\n", "", output)  # In headers of the system.
    if re.search(r"\.pb\.h' file not found", output):
        output += "\nThe build makes this header: bazel build //proto/... //third_party/..."
    return good, output


def neighbours(units: list[str], chosen: list[str]) -> list[list[str]]:
    """The C++ sources of one folder or a few, tests apart, the largest groups first."""
    alone = [unit for unit in units if unit not in chosen or not unit.endswith(".cc")
             or PROGRAM.search((ROOT / unit).read_text())]
    folders: dict[tuple[bool, str], list[str]] = {}
    for unit in units:
        if unit not in alone:
            folders.setdefault((unit.endswith("_test.cc"), os.path.dirname(unit)), []).append(unit)
    groups: list[list[str]] = []
    for _, files in sorted(folders.items()):
        if groups and len(groups[-1]) + len(files) <= GROUP_FILES:
            groups[-1] += files
        else:
            groups.append(files)
    return sorted(groups, key=len, reverse=True) + [[unit] for unit in alone]


def clang_tidy_all(units: list[str], chosen: list[str]) -> list[tuple[bool, str]]:
    """The result of each source. Most time goes into the headers that they share, so they are
    read as one first. If that finds anything, if only a name used twice, so is each half."""
    if len(units) == 1:
        return [clang_tidy(units[0], chosen)]
    with tempfile.NamedTemporaryFile("w", suffix=".cc") as joined:
        joined.writelines((ROOT / unit).read_text() for unit in units)
        joined.flush()
        if clang_tidy(joined.name, [*chosen, joined.name])[0]:
            return [(True, "")] * len(units)
    half = len(units) // 2
    return clang_tidy_all(units[:half], chosen) + clang_tidy_all(units[half:], chosen)


def report(name: str, result: tuple[bool, str]) -> bool:
    """Prints the result of one check; what a good one printed is of no interest."""
    good, output = result
    print(f"ok   {name}" if good else f"{output}\nFAIL {name}", flush=True)
    return good


def main() -> int:
    """Returns the exit code."""
    for script in (["tools/install.sh", "tidy"], ["tools/wheels.sh"]):
        subprocess.run(script, cwd=ROOT, check=True)
    tree = SourceTree(ROOT)
    new = [path for path in released.new_sources(tree)
           if not path.startswith(PLANTED) and not KEPT.match(path)
           and (path != FIO_ENGINE or FIO.exists())]
    chosen = unreleased(new) if sys.argv[1:] == ["--unreleased"] else sys.argv[1:] or new
    missing = [path for path in chosen if path not in tree.files]
    if missing:
        print(f"tidy.py: no such file below {ROOT}: {' '.join(missing)}", file=sys.stderr)
        return 2
    python = [path for path in chosen if path.endswith(".py")]
    typed = [path for path in python if not is_test(path)]
    results = []
    if python:
        results.append(report(f"ruff, {len(python)} files",
                              run(str(WHEELS / "python/bin/ruff"), "check", "--quiet", *python)))
    if typed:
        results.append(report(f"mypy, {len(typed)} files",
                              run(str(WHEELS / "python/bin/mypy"), *typed)))
    groups = neighbours(translation_units(tree, chosen), chosen)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        found = pool.map(lambda units: clang_tidy_all(units, chosen), groups)
        for units, of_units in zip(groups, found, strict=True):
            for unit, result in zip(units, of_units, strict=True):
                results.append(report(f"clang-tidy {unit}", result))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
