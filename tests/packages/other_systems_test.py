"""Uses the portable packages outside the checkout and on other systems; see README.md."""
import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from tests.docs import manual
from tests.integration.fixture import PROGRAMS
from tests.packages.bare_debian import make_base
from tests.packages.installed_cluster import InstalledCluster, write_and_read

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "libstorpool/systems")
IMAGE_PAGE = "docs/integrations/kubernetes.md"
CHROOT = """mount -t proc proc "$0/proc"; mount --rbind /dev "$0/dev"; mount --rbind /sys "$0/sys"
mount --rbind "$0" "$0"; cd "$0"; /sbin/pivot_root . mnt; umount --lazy mnt
exec env -i PATH=/usr/sbin:/usr/bin HOME=/root DEBIAN_FRONTEND=noninteractive bash -ec "$1"
"""
# The compilers use the system's headers and libraries, and programs find their C++ runtime.
TOOLS = """for name in gcc g++ cc c++; do
  printf '#!/bin/sh\\nexec %s --sysroot=/ "$@"\\n' {0}/bin/x86_64-conda-linux-gnu-$name \\
    >/usr/local/bin/$name
  chmod +x /usr/local/bin/$name
done
ln -s {0}/bin/python3.* {0}/bin/go {0}/bin/cmake {0}/bin/node {0}/bin/npm /usr/local/bin
cp -d {0}/lib/libstdc++.so.6* /usr/local/lib; ldconfig
export PATH=/usr/local/bin:$PATH
"""


def run(*command, **variables):
    return subprocess.check_output(command, text=True, env=os.environ | variables).strip()


def conda(name, *packages):
    if not (CACHE / name).exists():
        if not shutil.which("micromamba"):
            raise FileNotFoundError(f"install micromamba, which fetches {' and '.join(packages)}")
        run("micromamba", "create", "-y", "-p", CACHE / name, "-c", "conda-forge", *packages)
    return CACHE / name


def fresh_debian_13(root):
    if not (CACHE / "trixie").exists():
        make_base(str(root), "trixie")
        CACHE.mkdir(parents=True, exist_ok=True)
        run("mv", root, CACHE / "trixie")
    run("cp", "-a", CACHE / "trixie", root)
    (root / "etc/hosts").write_text(f"127.0.0.1 localhost {os.uname().nodename}\n")
    (root / "etc/apt/apt.conf.d/acquire").write_text(run("apt-config", "dump", "--no-empty",
                                                         "Acquire") + "\n")
    # A mirror of Python or Go packages may need this machine's settings and CAs.
    for path in filter(os.path.exists, ("/etc/pip.conf", "/usr/local/share/ca-certificates")):
        run("cp", "-rL", "--parents", path, root)


def inside(root, script):
    """Its mounts and processes end with the script."""
    subprocess.run(["unshare", "--mount", "--pid", "--kill-child", "sh", "-ec", CHROOT, root,
                    script], check=True)


def settings(cluster):
    return {"STORPOOL_METADATA": cluster.addresses[0], "STORPOOL_CLUSTER": cluster.cluster_file}


class Packages(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.work = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.packages = Path(os.environ.get("STORPOOL_PACKAGES") or cls.work / "packages")
        if not cls.packages.exists():
            run("tools/packages", f"--out={cls.packages}")
        run("tar", "-xf", *cls.packages.glob("storpool-*.tar.gz"), "-C", cls.work)
        cls.prefix, = cls.work.glob("storpool-*")

    def compile(self, source, library, *options):
        flags = run("pkg-config", "--cflags", "--libs", library,
                    PKG_CONFIG_PATH=self.prefix / "lib/pkgconfig").split()
        program = self.work / "program"
        run("gcc", "-o", program, source, *options, *flags, f"-Wl,-rpath,{self.prefix}/lib")
        return program

    def round_trips(self, cluster, options=(), loader=()):
        for library in ("libstorpool", "libstorpool_appliance"):
            program = self.compile("tests/packages/round_trip.c", library, *options)
            self.assertEqual(run(*loader, program, library, **settings(cluster)), "before")

    def test_all_formats_hold_the_same_portable_files(self):
        deb, rpm = self.work / "deb", self.work / "rpm"
        for package in self.packages.glob("*.deb"):
            run("dpkg-deb", "--extract", package, deb)
        rpm.mkdir()
        for package in self.packages.glob("*.rpm"):
            run("sh", "-c", 'rpm2archive - <"$0" | tar -xzC "$1"', package, rpm)
        binaries = [*self.prefix.glob("bin/*"), *self.prefix.glob("lib/*.so.*")]
        self.assertGreaterEqual(len(binaries), 9)
        for binary in binaries:
            run("tools/package/check_binary.sh", binary)
        for file in (*binaries, *self.prefix.rglob("*.h"),
                     self.prefix / "share/doc/storpool/NOTICE"):
            name = str(file.relative_to(self.prefix))
            run("cmp", file, deb / "usr" / name)
            run("cmp", file, rpm / "usr" / name.replace("lib/", "lib64/"))

    def test_cmake_appliance_starts_twice(self):
        build = self.work / "cmake"
        source = shutil.copy("docs/examples/appliance.cc", self.work)
        run("cmake", "-S", "tests/packages/cmake", "-B", build, f"-DSOURCE={source}",
            f"-DCMAKE_PREFIX_PATH={self.prefix}")
        run("cmake", "--build", build)
        for _ in range(2):
            run(build / "appliance", self.work / "box")

    def test_programs_of_earlier_releases(self):
        sources = list(Path("tests/released").glob("*/storpool_test.c"))
        self.assertGreaterEqual(len(sources), 2)
        for source in sources:
            run(self.compile(source, "libstorpool", "-I."), "bindings/c/testing/test_cluster",
                TEST_TMPDIR=tempfile.mkdtemp(dir=self.work))

    def test_c_beside_a_newer_protobuf(self):
        other = conda("protobuf", "libprotobuf>=6") / "lib"
        with InstalledCluster(self.prefix / "bin") as cluster:
            self.round_trips(cluster, [f"-Wl,--no-as-needed,-rpath,{other}",
                                       other / "libprotobuf.so"])

    def test_wheel(self):
        site = self.work / "site"
        run(sys.executable, "-m", "pip", "install", "--no-index", f"--target={site}",
            *self.packages.glob("*manylinux*.whl"))
        self.assertNotRegex(run("ldd", *site.rglob("*.so.0")), "libssl|libcrypto|libblkid")
        example, = manual.blocks("bindings/python/README.md", "Example")
        with InstalledCluster(self.prefix / "bin") as cluster:
            cluster.ctl("template", "three", "create", "replication", "3")
            self.assertEqual(run(sys.executable, "-c", "import ssl\n" + example, PYTHONPATH=site,
                                 **settings(cluster)), "hello world")

    def test_glibc_2_34(self):
        old = conda("glibc", "sysroot_linux-64=2.34", "libgcc-ng=11.2")
        libc, = old.glob("x86_64-conda-linux-gnu/sysroot/lib64")
        wrappers = self.work / "glibc"
        wrappers.mkdir()
        for name in ("libssl.so.3", "libcrypto.so.3", "libz.so.1", "libblkid.so.1"):
            shutil.copy(run("gcc", f"-print-file-name={name}"), wrappers)
        loader = [f"{libc}/ld-linux-x86-64.so.2", "--inhibit-cache", "--library-path",
                  f"{libc}:{old}/lib:{wrappers}"]
        for name in PROGRAMS:
            program = self.prefix / "bin" / name
            self.assertIn(f"{libc}/libc.so.6", run(*loader, "--list", program))
            (wrappers / name).write_text(f'#!/bin/sh\nexec {" ".join(loader)} {program} "$@"\n')
            (wrappers / name).chmod(0o755)
        with InstalledCluster(wrappers) as cluster:
            write_and_read(cluster)
            self.round_trips(cluster, loader=loader)

    def test_debian_13_with_its_etcd(self):
        root = self.work / "debian"
        fresh_debian_13(root)
        shutil.copytree(self.packages, root / "packages")
        run("cp", "--parents", *Path("tests").rglob("*.py"), "tools/cluster.py", root / "srv")
        install = "apt-get -qq install --no-install-recommends -y >/dev/null"
        inside(root, f"apt-get -qq update; {install} /packages/*.deb; storpoolctl --version\n"
                     f"{install} etcd-server python3-libnbd\n"
                     "cd /srv; python3 -m tests.packages.installed_cluster")

    def test_the_image_is_made_on_debian_13(self):
        root = self.work / "image"
        fresh_debian_13(root)
        shutil.copytree(self.packages, root / "packages")
        run("cp", "--parents", "daemons/csi/image.py", root)
        install, make, _ = manual.blocks(IMAGE_PAGE, "The image")[0].splitlines()
        inside(root, f"apt-get -qq update; {install} -qq -y >/dev/null; {make}")
        unpacked = self.work / "unpacked"
        unpacked.mkdir()
        run("tar", "-xf", root / "storpool-csi.tar", "-C", unpacked)
        layer, = json.loads((unpacked / "manifest.json").read_text())[0]["Layers"]
        run("tar", "-xf", unpacked / layer, "-C", unpacked)
        run("chroot", unpacked, "/usr/bin/storpool_node", "--version")
        self.assertIn(b"OpenSSL 3.5", next(unpacked.rglob("libcrypto.so.3")).read_bytes())


class Source(unittest.TestCase):
    def test_debian_13_builds_and_passes_the_tests(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()), "debian")
        fresh_debian_13(root)
        run("git", "clone", os.environ["BUILD_WORKSPACE_DIRECTORY"], root / "srv/libstorpool")
        python = (root / "srv/libstorpool/.python-version").read_text().strip()
        tools = conda("tools", "gxx_impl_linux-64=16", f"python={python}", "go-nocgo=1.27",
                      "cmake=4.4", "nodejs=26")
        run("cp", "-a", "--parents", tools, root)
        inside(root, TOOLS.format(tools) +
               "cd /srv/libstorpool; ./quickstart.sh; ./test.sh --quick")


if __name__ == "__main__":
    unittest.main(verbosity=2)
