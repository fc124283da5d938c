"""A bare Debian in a folder, from this machine's mirror."""
import subprocess


def make_base(folder: str, codename: str = "") -> None:
    """Wants root, and debootstrap. Without a codename, the release is this machine's."""
    targets = subprocess.run(
        ["apt-get", "indextargets", "--format", "$(REPO_URI) $(CODENAME) $(SUITE)",
         "Created-By: Packages", "Component: main"], stdout=subprocess.PIPE, text=True, check=True)
    with open("/etc/os-release", encoding="utf-8") as f:
        release = next(line.strip().split("=")[1] for line in f
                       if line.startswith("VERSION_CODENAME="))
    mirror = next(line.split()[0] for line in targets.stdout.splitlines()
                  if line.split()[1] == release)
    subprocess.run(["debootstrap", "--variant=minbase", codename or release, folder, mirror],
                   stdout=subprocess.DEVNULL, check=True)
