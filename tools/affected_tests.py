#!/usr/bin/env python3
"""Lists the tests that depend on changed files, for ./test.sh --changed.

Prints "PHASE LABEL" lines. PHASE is "cluster" for tests with real daemons, "nearest" for other
tests in a package that changed, and "unit" for the rest. Tests tagged slow or manual are omitted.
"""
import argparse
import collections
import subprocess
import sys
import xml.etree.ElementTree as ET
from pathlib import Path, PurePath

ROOT = Path(__file__).resolve().parent.parent


def output_of(*command: str) -> str:
    """Runs a command in the repository; exits with its message if it fails."""
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"'{' '.join(command)}' failed: {done.stderr.strip()}")
    return done.stdout


def changed_files(base: str) -> list[str]:
    """Files changed, added or deleted since the branch left `base`, committed or not."""
    start = output_of("git", "merge-base", base, "HEAD").strip()
    names = output_of("git", "diff", "-z", "--name-only", "--no-renames", start)
    names += output_of("git", "ls-files", "-z", "--others", "--exclude-standard")
    return names.split("\0")[:-1]


def package_of(label: str) -> PurePath:
    return PurePath(label.removeprefix("//").split(":")[0])


def changed_targets(labels: set[str], files: list[str], deleted: set[str]) -> set[str]:
    """The targets that the files are, or may define."""
    packages: dict[PurePath, set[str]] = collections.defaultdict(set)
    for label in labels:
        packages[package_of(label)].add(label)
    targets = set()
    for file in files:
        if file in (".bazelrc", "WORKSPACE") or file.endswith(".bzl") or "bazel/clang/" in file:
            return labels
        path = PurePath(file)
        package = next((one for one in path.parents if one in packages), PurePath())
        # A deleted file may have been part of any glob of its package.
        whole = path.name == "BUILD.bazel" or file in deleted
        targets |= {label for label in packages[package]
                    if whole or package / label.split(":", 1)[1] == path}
    return targets


def affected_tests(graph: ET.Element, files: list[str], deleted: set[str]) -> dict[str, str]:
    """The phase of each affected test in the output of `bazel query --output=xml`."""
    users = collections.defaultdict(set)
    for rule in graph.iter("rule"):
        for source in rule.iter("rule-input"):
            users[source.attrib["name"]].add(rule.attrib["name"])
        users[rule.attrib["name"]] |= {one.attrib["name"] for one in rule.iter("rule-output")}
    changed = changed_targets({target.attrib["name"] for target in graph}, files, deleted)
    affected, pending = set(changed), list(changed)
    while pending:
        found = users[pending.pop()] - affected
        affected |= found
        pending += found
    nearest = set(map(package_of, changed))
    phases = {}
    for rule in graph.iter("rule"):
        label = rule.attrib["name"]
        tags = {tag.get("value") for tag in rule.findall("list[@name='tags']/string")}
        if label in affected and rule.attrib["class"].endswith("_test") and not (
                tags & {"slow", "manual"}):
            phases[label] = ("cluster" if "cluster" in tags else
                             "nearest" if package_of(label) in nearest else "unit")
    return phases


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("base", help="the commit or branch to compare with")
    files = changed_files(parser.parse_args().base)
    deleted = {file for file in files if not (ROOT / file).exists()}
    graph = ET.fromstring(output_of("bazel", "query", "--output=xml", "//...:*"))
    for label, phase in sorted(affected_tests(graph, files, deleted).items()):
        print(phase, label)


if __name__ == "__main__":
    main()
