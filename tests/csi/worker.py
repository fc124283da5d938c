"""A machine of Kubernetes in qemu: a client daemon, and the node service as in its pod.

That runs in the files of the image, and sees /dev, the client's socket and kubelet's folder; no
cluster file and no token. The programs that it runs are noted, and can be made to hang.
"""
import os
import shutil
from collections.abc import Iterable
from typing import Any

from daemons.csi.image import files_for, layer_of
from tests.csi.calls import PROGRAM, Caller, capability
from tests.kernel.small_guest import SmallGuest
from tools.cluster import Cluster

KUBELET = "/var/lib/kubelet"
CSI_PORT, MIGRATION_PORT = 5001, 5002
POD = f"""
mkdir -p /pod {KUBELET} /run/storpool; mount -t tmpfs pod /pod; tar -xf /layer.tar -C /pod
mount -t tmpfs kubelet {KUBELET}; mount --make-shared {KUBELET}
mkdir -p /pod{KUBELET} /pod/run/storpool /pod/noting
for shared in /dev /proc /sys /run/storpool {KUBELET}; do mount -o bind $shared /pod$shared; done
cp /bin/busybox /pod/noting/sh; cp /bin/busybox /pod/noting/sleep
for program in blkid e2fsck mke2fs mkfs.xfs resize2fs xfs_growfs; do
  printf '#!/noting/sh\\necho %s >>/tmp/ran\\n[ ! -e /tmp/hang-%s ] || sleep 999\\n%s "$@"\\n' \\
    $program $program "exec /usr/sbin/$program" >/pod/noting/$program
  chmod +x /pod/noting/$program
done
"""


class Worker:
    def __init__(self, cluster: Cluster, client: int, devices: str, files: Iterable[str]) -> None:
        self.cluster, self.client, self.devices = cluster, client, devices
        layer = os.path.join(cluster.folder, "layer.tar")
        with open(layer, "wb") as file:
            file.write(layer_of(files_for({"storpool_csi": PROGRAM})))
        self.guest = SmallGuest("6.12", "nbd ublk_drv xfs", [
            f"{layer}:/layer.tar", f"{cluster.programs['storpool_client']}:/bin/storpool_client",
            f"{cluster.cluster_file}:/etc/cluster", "/usr/sbin/e2fsck:/sbin/e2fsck", *files],
            ports=[CSI_PORT, MIGRATION_PORT], shares_loopback=True)
        self.own_cluster_file = os.path.join(cluster.folder, f"worker{client}")
        self.node = Caller(f"127.0.0.1:{self.guest.ports[CSI_PORT]}")

    def start(self) -> None:
        self.guest.start()
        self.guest.do(POD)
        if os.path.exists(self.own_cluster_file):  # the guest keeps no file through a power cut
            self.install_cluster_file()
        self.start_client()
        self.guest.spawn("socat", f"socat TCP-LISTEN:{CSI_PORT},fork,reuseaddr,nodelay "
                                  f"UNIX-CONNECT:{KUBELET}/csi.sock")
        self.start_node_service("ext4")

    def start_client(self) -> None:
        self.guest.spawn("client", f"storpool_client --id={self.client} --cluster=/etc/cluster "
                                   f"--metadata={self.cluster.metadata_address} --nbd= "
                                   f"--host=worker{self.client} "
                                   f"--devices={self.devices} --socket=/run/storpool/client.sock")

    def restrict(self) -> None:
        """Converts the host, or gives it a new token. Its client restarts by itself."""
        path = self.own_cluster_file
        if not os.path.exists(path):
            shutil.copy(self.cluster.cluster_file, path)
        token = self.cluster.ctl_json("host", f"worker{self.client}", "rekey")["token"]
        self.cluster.ctl("cluster", "join", token, "file", path)
        self.install_cluster_file()

    def install_cluster_file(self) -> None:
        with open(self.own_cluster_file, encoding="ascii") as file:
            self.guest.do(f"umask 077; echo '{file.read()}' >/etc/new; mv /etc/new /etc/cluster")

    def start_node_service(self, file_system: str) -> None:
        self.guest.do("[ ! -e /tmp/csi.pid ] || { kill -KILL $(cat /tmp/csi.pid); usleep 300000; }")
        self.guest.spawn("csi", "env -i PATH=/noting /bin/chroot /pod /usr/bin/storpool_csi "
                                f"--services=node --endpoint=unix://{KUBELET}/csi.sock "
                                f"--file_system={file_system}")
        assert self.node.call("NodeGetInfo").node_id == str(self.client)

    def close(self) -> None:
        self.node.channel.close()
        self.guest.close()

    def logs(self) -> str:
        return self.guest.run("tail -n 20 /tmp/csi.log /tmp/client.log; dmesg | tail")[1]

    def programs_run(self) -> list[str]:
        """Since this was last asked."""
        return self.guest.do("touch /pod/tmp/ran; cat /pod/tmp/ran; rm /pod/tmp/ran").split()

    @staticmethod
    def request(volume: str, context: dict[str, str], kind: str,
                mode: str = "SINGLE_NODE_MULTI_WRITER") -> dict[str, Any]:
        return {"volume_id": volume, "publish_context": context,
                "staging_target_path": f"{KUBELET}/staged/{volume}",
                "volume_capability": capability(kind, mode)}

    def publish(self, request: dict[str, Any], pod: str = "pod", readonly: bool = False) -> str:
        path = f"{KUBELET}/{pod}/{request['volume_id']}"
        self.node.call("NodePublishVolume", target_path=path, readonly=readonly, **request)
        return path

    def use(self, request: dict[str, Any], pod: str = "pod") -> str:
        """Returns where the pod has it."""
        self.node.call("NodeStageVolume", **request)
        return self.publish(request, pod)

    def leave(self, volume: str, *pods: str) -> None:
        for pod in pods or ("pod",):
            self.node.call("NodeUnpublishVolume", volume_id=volume,
                           path=f"{KUBELET}/{pod}/{volume}")
        self.node.call("NodeUnstageVolume", volume_id=volume, path=f"{KUBELET}/staged/{volume}")
        assert volume not in self.guest.do("cat /proc/mounts").replace("/", " ").split()
