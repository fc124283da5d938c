"""CSI as Kubernetes calls it, and a controller beside a test's cluster."""
import functools
import importlib
import os
import subprocess
import sys
import tempfile
import time
from typing import Any

import grpc

from tests.integration.stubs import make_token, save_authority
from tools.cluster import Cluster, Process

PROGRAM = "daemons/csi/storpool_csi"
# Of each method: its service, request and response.
METHODS = {
    "CreateVolume": "Controller CreateVolumeRequest VolumeResponse",
    "DeleteVolume": "Controller VolumeRequest Nothing",
    "ControllerPublishVolume":
        "Controller ControllerPublishVolumeRequest ControllerPublishVolumeResponse",
    "ControllerUnpublishVolume": "Controller ControllerUnpublishVolumeRequest Nothing",
    "ControllerExpandVolume":
        "Controller ControllerExpandVolumeRequest ControllerExpandVolumeResponse",
    "ControllerGetVolumeHealth": "Controller VolumeRequest VolumeHealthResponse",
    "ListVolumes": "Controller ListRequest ListVolumesResponse",
    "CreateSnapshot": "Controller CreateSnapshotRequest SnapshotResponse",
    "DeleteSnapshot": "Controller SnapshotRequest Nothing",
    "GetMetadataAllocated": "SnapshotMetadata GetMetadataAllocatedRequest GetMetadataResponse",
    "GetMetadataDelta": "SnapshotMetadata GetMetadataDeltaRequest GetMetadataResponse",
    "NodeGetInfo": "Node Nothing NodeGetInfoResponse",
    "NodeGetVolumeHealth": "Node VolumeRequest VolumeHealthResponse",
    "NodeStageVolume": "Node NodeStageVolumeRequest Nothing",
    "NodeUnstageVolume": "Node VolumePathRequest Nothing",
    "NodePublishVolume": "Node NodePublishVolumeRequest Nothing",
    "NodeUnpublishVolume": "Node VolumePathRequest Nothing",
    "NodeExpandVolume": "Node NodeExpandVolumeRequest NodeExpandVolumeResponse",
}
CALLED_AGAIN = (grpc.StatusCode.CANCELLED, grpc.StatusCode.DEADLINE_EXCEEDED,
                grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.ABORTED)


@functools.cache
def messages() -> Any:
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["/usr/bin/protoc", "-Ithird_party/csi/storpool", f"--python_out={folder}",
                        "csi.proto"], check=True)
        sys.path.insert(0, folder)
        return importlib.import_module("csi_pb2")


def capability(kind: str = "block", mode: str = "SINGLE_NODE_MULTI_WRITER") -> dict[str, Any]:
    """`kind`: "block", or a file system."""
    how = {"block": {}} if kind == "block" else {"mount": {"fs_type": kind}}
    return {"access_mode": {"mode": mode}, **how}


class Caller:
    def __init__(self, target: str) -> None:
        self.messages = messages()
        self.channel = grpc.insecure_channel(target, [
            ("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1),
            ("grpc.initial_reconnect_backoff_ms", 100), ("grpc.max_reconnect_backoff_ms", 100)])

    def stream(self, method: str, limit_s: float = 120, **fields: Any) -> list[Any]:
        service, request, response = METHODS[method].split()
        # Without wait_for_ready, gRPC notices a driver that has started only every 5 s.
        answers = self.channel.unary_stream(f"/csi.v1.{service}/{method}")(
            getattr(self.messages, request)(**fields).SerializeToString(), timeout=limit_s,
            wait_for_ready=True)
        return [getattr(self.messages, response).FromString(answer) for answer in answers]

    def once(self, method: str, limit_s: float = 120, **fields: Any) -> Any:
        (response,) = self.stream(method, limit_s, **fields)
        return response

    def call(self, method: str, **fields: Any) -> Any:
        """As a sidecar does: again, until the answer is final."""
        end = time.monotonic() + 120
        while True:
            try:
                return self.once(method, **fields)
            except grpc.RpcError as error:
                if error.code() not in CALLED_AGAIN or time.monotonic() > end:
                    raise
            time.sleep(0.05)


class Controller(Caller):
    """A process of its own, with a token of the role "operate"."""

    def __init__(self, cluster: Cluster, number: int = 1, project: str | None = None,
                 flags: tuple[str, ...] = ()) -> None:
        self.folder = tempfile.TemporaryDirectory(prefix="csi-", dir="/tmp")  # Its path is short.
        self.socket = f"{self.folder.name}/csi.sock"
        with open(f"{self.folder.name}/token", "w", encoding="ascii") as token:
            print(make_token(cluster, f"csi{number}", "operate", project), file=token)
        self.command = [os.path.abspath(PROGRAM), f"--metadata={cluster.metadata_address}",
                        f"--token_file={token.name}", f"--authority={save_authority(cluster)}"]
        self.process = Process("controller", number, [
            *self.command, *flags, "--services=controller", f"--endpoint=unix://{self.socket}"],
            f"{cluster.folder}/controller{number}.log")
        self.process.start()
        super().__init__(f"unix:{self.socket}")
        self.call("ListVolumes")

    def close(self) -> None:
        self.channel.close()
        code = self.process.stop()
        self.folder.cleanup()
        assert code == 0, self.process.log_tail()

    def create(self, name: str, size_mib: int = 64, **fields: Any) -> str:
        fields.setdefault("parameters", {"template": "t"})
        volume = self.call("CreateVolume", name=name, volume_capabilities=[capability()],
                           capacity_range={"required_bytes": size_mib << 20}, **fields).volume
        return str(volume.volume_id)

    def publish(self, volume: str, node: int, mode: str = "SINGLE_NODE_MULTI_WRITER",
                readonly: bool = False, kind: str = "block") -> dict[str, str]:
        return dict(self.call("ControllerPublishVolume", volume_id=volume, node_id=str(node),
                              volume_capability=capability(kind, mode),
                              readonly=readonly).publish_context)

    def unpublish(self, volume: str, node: int) -> None:
        self.call("ControllerUnpublishVolume", volume_id=volume, node_id=str(node))

    def snapshot(self, volume: str, name: str) -> str:
        made = self.call("CreateSnapshot", source_volume_id=volume, name=name)
        return str(made.snapshot.snapshot_id)
