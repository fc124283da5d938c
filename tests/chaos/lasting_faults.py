"""Faults that leave every daemon connected to metadata, or that strain metadata itself. Most last
long enough for a stalled request to make `status` unhealthy. The rules of faults.py apply."""
import contextlib
import os

from tests.chaos.faults import Wrong, excused, files_of
from tests.chaos.health import NOTICE_S, OLD_REQUEST_S
from tests.chaos.load import PATIENCE_S
from tests.chaos.network import NETWORK, OWN_NUMBER
from tests.chaos.slow_etcd import log_in_etcd
from tests.integration.fixture import pause

LENGTH_S = OLD_REQUEST_S + NOTICE_S + 3
MEDIA_ERROR_MS = 7000
IDLE_VOLUMES = 200


@contextlib.contextmanager
def no_routes(scene, senders, receivers):
    with contextlib.ExitStack() as stack:
        for sender in senders:
            for receiver in receivers:
                stack.enter_context(
                    scene.network.no_route(scene.host(sender), scene.host(receiver)))
        yield


def no_route_to_node(scene):
    node = scene.node()
    sender = scene.client()[0] if scene.dice.random() < 0.5 else scene.dice.choice(
        [other for other in scene.cluster.nodes.values() if other is not node])
    scene.say(f"{sender.role} {sender.number} has no route to node {node.number}")
    with no_routes(scene, [sender], [node]), scene.copy_missing(node, after_s=PATIENCE_S):
        pause(LENGTH_S)


def no_route_to_any_node(scene):
    client, loads = scene.client()
    scene.say(f"client {client.number} reaches metadata, and has no route to any node")
    with excused(loads), no_routes(scene, [client], scene.cluster.nodes.values()):
        pause(LENGTH_S)


def block_resync(scene):
    node = scene.node()
    scene.say(f"node {node.number} misses writes, and comes back reachable only for metadata")
    others = [p for p in scene.cluster.processes() if p not in (node, scene.cluster.metadata)]
    scene.cluster.kill(node)
    with no_routes(scene, others, [node]), scene.health.symptom("stalled resync",
                                                                f"node {node.number}"):
        pause(2)
        node.start()
        pause(LENGTH_S)


def drop_large_packets(scene):
    node = scene.node()
    scene.say(f"the switch port of node {node.number} drops large packets")
    with scene.network.small_mtu(scene.host(node)), scene.copy_missing(node, after_s=PATIENCE_S):
        pause(LENGTH_S)


def hang_drive(scene):
    node = scene.node()
    path, disk = scene.disk(node)
    scene.say(f"disk {disk} of node {node.number} hangs with a full queue")
    fault = scene.cluster.device_faults[node.number]
    fault.begin(files_of(path)[-1], kind=fault.FULL_QUEUE)
    with scene.copy_missing(node, after_s=PATIENCE_S):
        pause(LENGTH_S)
    disks = scene.cluster.ctl_json("disk", "list")
    fault.end()
    for _, other in scene.cluster.disks_of(node.number):
        if other != disk and disks[str(other)]["status"] != "up":
            raise Wrong(f"disk {other} went down with it")


def bad_sector(scene):
    node = scene.node()
    path, disk = scene.disk(node)
    scene.say(f"disk {disk} of node {node.number} takes {MEDIA_ERROR_MS} ms to report a bad sector")
    fault = scene.cluster.device_faults[node.number]
    fault.begin(files_of(path)[-1], MEDIA_ERROR_MS, fault.BAD_SECTOR)
    scene.cluster.wait("a read has met the sector", fault.has_bad_sector)
    pause(LENGTH_S)
    fault.end()


def slow_etcd(scene):
    node, delay_ms = scene.node(), scene.dice.randint(350, 600)
    scene.say(f"etcd answers {delay_ms} ms late, and node {node.number} is killed")
    own_address = f"{NETWORK}{OWN_NUMBER}" if scene.network else "127.0.0.1"
    with log_in_etcd(scene.cluster, own_address) as proxy:
        proxy.delay_s = delay_ms / 1000
        pause(3)
        node.kill()
        with scene.copy_missing(node):
            pause(PATIENCE_S + 2)
        node.start()


def restart_crowded_client(scene):
    cluster, (client, loads) = scene.cluster, scene.client()
    scene.say(f"client {client.number} is killed and started with {IDLE_VOLUMES} more volumes")

    def for_each_volume(names, *commands):
        script = os.path.join(cluster.folder, "commands")
        with open(script, "w", encoding="ascii") as file:
            file.writelines(command.format(name, client.number) + "\n"
                            for name in names for command in commands)
        cluster.ctl("-f", script)

    for_each_volume([f"idle{number}" for number in range(IDLE_VOLUMES)],
                    "volume {0} create size 1G template three", "attach volume {0} client {1}")
    with excused(loads):
        for load in loads:
            load.client_dies = True
        cluster.kill(client)
        client.start()
    cluster.wait_services()
    cluster.wait("all volumes are attached again",
                 lambda: all(one["ready"] for one in cluster.ctl_json("attach", "list")))
    names = [one["name"] for one in cluster.ctl_json("volume", "list")]
    for_each_volume([name for name in names if name.startswith("idle")],
                    "detach volume {0} all", "volume {0} delete {0}")


KINDS = {
    "no-route": no_route_to_node,
    "no-route-at-all": no_route_to_any_node,
    "block-resync": block_resync,
    "small-mtu": drop_large_packets,
    "hung-drive": hang_drive,
    "bad-sector": bad_sector,
    "slow-etcd": slow_etcd,
    "crowded-client": restart_crowded_client,
}
NEED_NETWORK = {"no-route", "no-route-at-all", "block-resync", "small-mtu"}
