"""Keeps what tests/released compares with: run once for each release, with its own programs.

    "$(tools/python.sh)" -B -m tests.released.keep_release PROGRAMS COMMIT

PROGRAMS is a folder with the programs of releases.PROGRAMS as they were built from COMMIT, which is
checked out. All goes to tests/released/COMMIT."""
import os
import shutil
import sys

from tests.integration.fixture import RunningCluster
from tests.released import interface, releases, stored_clusters, stored_level_5
from tests.runner.runner import isolate_network
from tools.cluster import Cluster


class ReleasedCluster(RunningCluster):
    def __init__(self, programs):
        super().__init__(size_mib=64, disk_size="256M")
        self.programs = programs

    def new_cluster(self):
        return Cluster(self.folder, self.programs, disk_size=self.disk_size, sparse=True)


def answers(programs):
    with open(os.path.join(releases.FOLDER, "storpoolctl_words.txt"), encoding="utf-8") as f:
        words = f.read().splitlines()
    with ReleasedCluster(programs) as cluster:
        cluster.wait_healthy()
        return interface.answers(programs["storpoolctl"], cluster, words)


def main(programs, commit):
    isolate_network()
    programs, target = releases.programs_in(programs), os.path.join(releases.FOLDER, commit)
    os.makedirs(target, exist_ok=True)
    for name, lines in {
            "flags.txt": (interface.flags(programs) + interface.options(programs) +
                          interface.subcommands(programs)),
            "commands.txt": interface.commands(programs),
            "calls.txt": interface.calls(),
            "answers.txt": answers(programs),
    }.items():
        with open(os.path.join(target, name), "w", encoding="utf-8") as f:
            f.write("\n".join(lines) + "\n")
    for name in ("values.yaml", "values.schema.json"):
        shutil.copyfile(f"daemons/csi/chart/{name}", os.path.join(target, f"chart_{name}"))
    stored_clusters.keep(programs, target,
                         (stored_level_5.projects, stored_level_5.sites, stored_level_5.pods))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
