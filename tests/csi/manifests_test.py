"""The manifests match the chart, and they and the image fit the program."""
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
import unittest
import unittest.mock
from pathlib import Path

import yaml

from daemons.csi.image import OWN, files_for, said_by
from daemons.csi.manifests import CHECKSUMS, checksums

PROGRAM = "daemons/csi/storpool_csi"
VERSION = said_by(PROGRAM, "--version").split()[-1]


def objects(kind: str) -> list[dict]:
    found = []
    for path in glob.glob("daemons/csi/kubernetes/*.yaml"):
        with open(path, encoding="utf-8") as file:
            found += [one for one in yaml.safe_load_all(file) if one["kind"] == kind]
    return found


class ManifestsTest(unittest.TestCase):
    def setUp(self) -> None:
        self.controller, self.node = (objects(kind)[0]["spec"]["template"]["spec"]
                                      for kind in ("Deployment", "DaemonSet"))

    def test_options_and_images_exist(self) -> None:
        known = re.findall(r"\w+", said_by(PROGRAM, "--help"))
        images = {one["name"]: one["newTag"] for one in objects("Kustomization")[0]["images"]}
        self.assertEqual(images["storpool-csi"], VERSION)
        self.assertEqual(set(images), {one["image"] for pod in (self.controller, self.node)
                                       for one in pod["containers"]})
        for pod in (self.controller, self.node):
            driver = pod["containers"][0]
            for word in driver["args"] + driver["livenessProbe"]["exec"]["command"][1:]:
                self.assertIn(word[2:].split("=")[0], known)
            for setting in driver.get("env", ()):
                self.assertIn(setting["name"], known)

    def test_the_manifests_were_generated_from_this_chart(self) -> None:
        directory = Path("daemons/csi")
        self.assertEqual((directory / CHECKSUMS).read_text(), checksums(directory),
                         "change only the chart, then run daemons/csi/manifests.py")

    def test_the_sidecars_have_the_versions_that_are_tested(self) -> None:
        modules = Path("tests/kubernetes/sidecars/go.mod").read_text()
        tested = set(re.findall(r"kubernetes-csi/external-(\w+)/v\d+ (v\S+)", modules))
        tags = {one["name"]: one["newTag"] for one in objects("Kustomization")[0]["images"]}
        self.assertEqual({(one["name"], tags[one["image"]])
                          for one in self.controller["containers"][1:]}, tested)

    def test_each_container_requests_resources(self) -> None:
        for container in self.controller["containers"] + self.node["containers"]:
            self.assertEqual(set(container["resources"]["requests"]), {"cpu", "memory"})

    def test_the_node_service_gets_no_key(self) -> None:
        self.assertFalse(self.node["automountServiceAccountToken"])
        self.assertNotRegex(yaml.dump(self.node), "(?i)secret|/etc|/var/lib/storpool")

    def test_a_library_without_a_package_is_refused(self) -> None:
        def with_a_stranger(*words: str) -> str:
            return said_by(*words) + ("\n/opt/libstranger.so (0x1)" if words[0] == "ldd" else "")
        with unittest.mock.patch("daemons.csi.image.said_by", with_a_stranger), \
                self.assertRaisesRegex(FileNotFoundError, "no Debian package has libstranger.so"):
            files_for({})

    def make_image(self, folder: str) -> bytes:
        subprocess.run([sys.executable, "daemons/csi/image.py", f"{folder}/p.deb",
                        f"--out={folder}/image"], check=True)
        with open(f"{folder}/image", "rb") as file:
            return file.read()

    def test_the_image_is_always_the_same_and_its_programs_need_nothing_else(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        for path in ("DEBIAN", "usr/bin", "usr/share/doc/storpool"):
            os.makedirs(f"{folder}/p/{path}", 0o755)
        for name in OWN:  # One real program is enough, and the others are large.
            shutil.copy(PROGRAM if name == "storpool_csi" else "/bin/true",
                        f"{folder}/p/usr/bin/{name}")
        for path in ("DEBIAN/control", "usr/share/doc/storpool/copyright"):
            with open(f"{folder}/p/{path}", "w", encoding="utf-8") as file:
                file.write(f"Package: storpool\nVersion: {VERSION}\nArchitecture: all\n")
        said_by("dpkg-deb", "-Znone", "--build", f"{folder}/p", f"{folder}/p.deb")
        image = self.make_image(folder)
        self.assertTrue(image == self.make_image(folder))
        archive = self.enterContext(tarfile.open(fileobj=io.BytesIO(image)))

        def blob(described: dict) -> bytes:
            content = archive.extractfile("blobs/" + described["digest"].replace(":", "/")).read()
            self.assertEqual(f"sha256:{hashlib.sha256(content).hexdigest()}", described["digest"])
            return content
        (described,) = json.load(archive.extractfile("index.json"))["manifests"]
        deployed = objects("Kustomization")[0]["images"][0]
        self.assertEqual(described["annotations"]["io.containerd.image.name"],
                         f"{deployed['newName']}:{deployed['newTag']}")
        manifest = json.loads(blob(described))
        entry = json.loads(blob(manifest["config"]))["config"]["Entrypoint"][0]
        with tarfile.open(fileobj=io.BytesIO(blob(manifest["layers"][0]))) as layer:
            layer.extractall(f"{folder}/root")
        for program in (f"{folder}/root{entry}", *glob.glob(f"{folder}/root/usr/sbin/*"),
                        glob.glob(f"{folder}/root/lib/*/libcurl.so.4")[0]):
            for library in re.findall(r"(/\S+) \(0x", said_by("ldd", program)):
                self.assertTrue(os.path.exists(f"{folder}/root{library}"), library)
        for name in ("blkdiscard", "dd", "mv", "sleep", "wipefs"):  # Remedies run these in pods.
            self.assertTrue(glob.glob(f"{folder}/root/**/*bin/{name}", recursive=True), name)
        self.assertIn(VERSION, said_by(f"{folder}/root{entry}", "--version"))


if __name__ == "__main__":
    unittest.main()
