"""Makes the image of the Helm chart, without a network or a container engine.

It has the programs of our package, and those that they run and their libraries from the packages of
this machine. The same files give the same image, byte for byte. The archive is read by ctr, podman,
docker and skopeo.
"""
import argparse
import glob
import hashlib
import io
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile

PROGRAM = "/usr/bin/storpool_csi"
OWN = ("storpool_csi", "storpool_pod", "storpool_metadata", "storpool_node", "storpool_client",
       "storpool_disk", "storpoolctl")
TOOLS = {"util-linux": ["blkdiscard", "blkid", "wipefs"],
         "e2fsprogs": ["e2fsck", "mke2fs", "resize2fs"],
         "xfsprogs": ["mkfs.xfs", "xfs_growfs"], "etcd-server": ["etcd"], "kmod": ["modprobe"],
         "smartmontools": ["smartctl"], "sed": ["sed"],
         "coreutils": ["cat", "dd", "ls", "mv", "rm", "sleep"]}
CURL = "libcurl.so.4"  # loaded at run time, so ldd does not list it
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


def said_by(*words: str) -> str:
    return subprocess.run(words, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def files_for(programs: dict[str, str]) -> dict[str, str]:
    """Where each file of the image is here. `programs` has the paths of our own, by name."""
    files = {f"/usr/bin/{name}": path for name, path in programs.items()}
    for package, names in TOOLS.items():
        for name in names:
            found = shutil.which(name, path="/usr/sbin:/sbin:/usr/bin:/bin")
            if not found:
                raise FileNotFoundError(f"{name} is missing: apt-get install {package}")
            files[f"/usr/sbin/{name}"] = found
    curl = re.findall(rf"=> (\S+/{CURL})\b", said_by("/sbin/ldconfig", "--print-cache"))[:1]
    if not curl:
        raise FileNotFoundError(f"{CURL} is missing: apt-get install curl")
    needed = said_by("ldd", *curl, *files.values())
    libraries = {*curl, *re.findall(r"(/\S+) \(0x", needed)}
    files |= {path: path for path in (*libraries, "/etc/mke2fs.conf")}
    # One pattern, because dpkg compares each with every installed file.
    owners = re.findall(r"(?m)^([\w.+-]+):.*/(.+)$", said_by("dpkg-query", "--search", "*.so*"))
    basenames = {os.path.basename(path) for path in libraries}
    if unowned := basenames - {name for _, name in owners}:
        raise FileNotFoundError(f"no Debian package has {min(unowned)}, so its licence is unknown")
    for package in {*(owner for owner, name in owners if name in basenames), *TOOLS}:
        files |= {path: path for path in glob.glob(f"/usr/share/doc/{package}/copyright")}
    return files


def archive_of(files: dict[str, tuple[bytes, int]], folders: tuple[str, ...] = ()) -> bytes:
    """A tar file of these contents and modes, all root's and of no date."""
    all_folders = {*folders}
    for path in files:
        all_folders |= {path[:found.start()] for found in re.finditer("/", path)}
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for folder in sorted(all_folders):
            entry = tarfile.TarInfo(folder)
            entry.type, entry.mode = tarfile.DIRTYPE, 0o1777 if folder == "tmp" else 0o755
            archive.addfile(entry)
        for path, (content, mode) in sorted(files.items()):
            entry = tarfile.TarInfo(path)
            entry.size, entry.mode = len(content), mode
            archive.addfile(entry, io.BytesIO(content))
    return out.getvalue()


def layer_of(files: dict[str, str]) -> bytes:
    contents = {}
    for path, here in files.items():
        with open(here, "rb") as file:
            contents[path[1:]] = file.read(), 0o755 if os.access(here, os.X_OK) else 0o644
    return archive_of(contents, ("dev", "proc", "run", "sys", "tmp"))


def image_of(layer: bytes, name: str, entrypoint: tuple[str, ...] = (PROGRAM,)) -> bytes:
    """`name` is NAME:TAG. Kubelet finds the imported image as localhost/NAME:TAG."""
    files = {}

    def blob(content: bytes, kind: str) -> dict[str, object]:
        digest = hashlib.sha256(content).hexdigest()
        files[f"blobs/sha256/{digest}"] = content, 0o644
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{digest}",
                "size": len(content)}

    def path_of(described: dict[str, object]) -> str:
        return "blobs/" + str(described["digest"]).replace(":", "/")

    rootfs = blob(layer, "layer.v1.tar")
    config = blob(json.dumps({
        "architecture": ARCHITECTURES.get(os.uname().machine, os.uname().machine), "os": "linux",
        "config": {"Entrypoint": entrypoint, "Env": ["PATH=/usr/sbin:/usr/bin"]},
        "rootfs": {"type": "layers", "diff_ids": [rootfs["digest"]]}}).encode(), "config.v1+json")
    manifest = blob(json.dumps({
        "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": config, "layers": [rootfs]}).encode(), "manifest.v1+json")
    # containerd stores a name as it is, but kubelet looks up only names with a host.
    qualified = f"localhost/{name}"
    manifest["annotations"] = {"org.opencontainers.image.ref.name": name,
                               "io.containerd.image.name": qualified}
    for path, value in {
        "oci-layout": {"imageLayoutVersion": "1.0.0"},
        "index.json": {"schemaVersion": 2, "manifests": [manifest]},
        "manifest.json": [{"Config": path_of(config), "RepoTags": [name, qualified],
                           "Layers": [path_of(rootfs)]}],
    }.items():
        files[path] = json.dumps(value).encode(), 0o644
    return archive_of(files)


def main() -> None:
    parser = argparse.ArgumentParser(prog="bazel run //:image --", description=__doc__)
    parser.add_argument("package", help="storpool_VERSION_ARCH.deb, as //:packages makes it")
    parser.add_argument("--out", default="storpool-csi.tar", help="default: %(default)s")
    options = parser.parse_args()
    os.chdir(os.environ.get("BUILD_WORKING_DIRECTORY", "."))
    try:
        with tempfile.TemporaryDirectory() as folder:
            said_by("dpkg-deb", "--extract", options.package, folder)
            files = files_for({name: f"{folder}/usr/bin/{name}" for name in OWN})
            notices = glob.glob(f"{folder}/usr/share/doc/storpool/*")
            layer = layer_of(files | {path.removeprefix(folder): path for path in notices})
        version = said_by("dpkg-deb", "--field", options.package, "Version")
        with open(options.out, "wb") as out:
            out.write(image_of(layer, f"storpool-csi:{version}"))
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"image: {error}")
    print(f"{options.out} has the image localhost/storpool-csi:{version}")


if __name__ == "__main__":
    main()
