"""One history: a cluster meets two or three lasting faults at a time, and the operator repairs it.

After each repair it must be healthy, as well protected as at first, and have every acknowledged
write that a readable drive still had. The layout and the faults follow from the seed.
"""
import collections
import contextlib
import dataclasses
import os
import random
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from tests.histories.guest import CHUNK_BYTES, Guest
from tests.histories.machines import DISK_KEY, Drive, Machine, Power, Room, Wrong
from tests.histories.repairer import Repairer
from tools.cluster import wait_until

WITNESS = "witness"
# The site of each host.
LAYOUTS = {"pair": ["", "", WITNESS], "three": ["", "", ""],
           "sites": ["east", "east", "west", "west", WITNESS]}
# These come first in a round, because they need a cluster that works.
OPERATIONS = ["full", "removal", "move", "rotation"]
EVENTS = [*OPERATIONS, "drive", "host", "witness", "site", "key"]
EVENTS_MIN = 5
SMALL_DRIVE_BYTES, DRIVE_BYTES = 256 << 20, 2 << 30  # Only small ones are filled.
CHUNKS, BLOCK_BYTES = 8, 4096
FILLER_CHUNKS, FILLER_BLOCK_BYTES = 64, 256 << 10
WRITE_EVERY_S = 2
PAUSE_MAX_S = 15


@dataclasses.dataclass
class Plan:
    layout: str
    bays: int
    encrypts: bool
    has_recovery_key: bool
    rebuilds_soon: bool
    drive_bytes: int

    @classmethod
    def draw(cls, seed: int, layout: str, events: set[str]) -> Plan:
        dice = random.Random(f"{seed} plan")
        encrypts = dice.random() < 0.5 or "key" in events
        return cls(layout or list(LAYOUTS)[seed % len(LAYOUTS)], dice.randint(1, 2), encrypts,
                   dice.random() < 0.6 and encrypts, dice.random() < 0.3,
                   SMALL_DRIVE_BYTES if dice.random() < 0.35 or "full" in events else DRIVE_BYTES)

    def __str__(self) -> str:
        return ", ".join([self.layout, f"drives: {self.bays} of {self.drive_bytes >> 20} MiB",
                          *["encrypted"] * self.encrypts,
                          *["a recovery key"] * self.has_recovery_key,
                          *["a short rebuild delay"] * self.rebuilds_soon])


class History:
    def __init__(self, room: Room, seed: int, plan: Plan, say: Callable[[str], None]) -> None:
        self.room, self.seed, self.plan, self.say = room, seed, plan, say
        self.dice = random.Random(f"{seed} set-up")
        self.repairer = Repairer(room, say, plan.bays, plan.drive_bytes * 7 // 4)
        self.guests = [Guest(name, CHUNKS, BLOCK_BYTES) for name in ("a", "b")]
        self.fillers: list[Guest] = []
        self.events: collections.Counter[str] = collections.Counter()
        self.ids: dict[str, int] = {}  # of the volumes
        self.voters: list[Machine] = []  # with disks, before this round
        self.hit: set[Machine] = set()  # In this round they have lost a drive, or its key.
        self.keyless: set[Drive] = set()
        self.copies = 0

    def ask(self, words: str) -> Any:
        return self.repairer.terminal().ask(words)

    def tries(self, words: str, machine: Machine | None = None) -> bool:
        answer = (machine or self.repairer.terminal()).run("storpoolctl " + words)
        if answer.code != 0:
            self.say(f"  '{words}' is refused: {answer.text}")
        return answer.code == 0

    def play(self, rounds: list[list[str]]) -> None:
        """Without `rounds`, it draws them until enough events have happened."""
        self._set_up()
        number = 0
        while number < len(rounds) if rounds else self.events.total() < EVENTS_MIN:
            self.dice = random.Random(f"{self.seed} round {number}")
            self.repairer.dice.seed(f"{self.seed} repair {number}")
            self.say(f"round {number + 1}")
            settled = [set(guest.acknowledged) for guest in self.guests]
            with self._guests_write():
                self._break(rounds[number] if rounds else self._draw_events())
                self._excuse_losses(settled)
                steps = self.repairer.repair()
            self._check(steps)
            number += 1

    # ---- the cluster and its guests ---------------------------------------------------------

    def _set_up(self) -> None:
        first, *others = LAYOUTS[self.plan.layout]
        machine = self.room.new_machine(first)
        words = f"cluster create address {machine.port.address}" + " encrypt" * self.plan.encrypts
        if self.plan.has_recovery_key:
            machine.ask("disk key generate /srv/recovery-key")
            self.repairer.recovery_key = machine.path("/srv/recovery-key").read_bytes()
            words += " recoveryKey /srv/recovery-key"
        token = machine.ask(words + self._role(machine))["token"]
        for site in others:
            machine = self.room.new_machine(site.removeprefix(WITNESS))
            machine.is_witness = site == WITNESS
            machine.ask(f"cluster join {token}" + self._role(machine))
        if self.plan.rebuilds_soon:
            self.ask("mgmtConfig rebuildDelay 30s")
        self.copies = 2 if self.plan.layout == "pair" else 3
        for guest in self.guests:
            self._create(guest)
        self._check(0)

    def _role(self, machine: Machine) -> str:
        if machine.is_witness:
            return " witness"
        paths = [machine.plug(self.room.new_drive(self.plan.drive_bytes))
                 for _ in range(self.plan.bays)]
        return f" site {machine.site}" * bool(machine.site) + " disks " + " ".join(paths)

    def _storage_hosts(self) -> list[Machine]:
        return [one for one in self.room.running()
                if any(drive.is_used for drive in one.drives.values())]

    def _create(self, guest: Guest) -> None:
        self.ask(f"volume {guest.volume} create size {guest.chunks * CHUNK_BYTES} template default")
        self._attach(guest)

    def _attach(self, guest: Guest) -> None:
        """It stays with the host that has its volume."""
        hosts = [one["host"] for one in self.ask("attach list") if one["volume"] == guest.volume]
        guest.machine = self.room.find(hosts[0]) if hosts else None
        if guest.machine is None:
            guest.machine = self.dice.choice(
                [one for one in self.room.running() if not one.is_witness])
            guest.machine.ask(f"attach volume {guest.volume} here")

    @contextlib.contextmanager
    def _guests_write(self) -> Iterator[None]:
        ended = threading.Event()

        def write(guest: Guest) -> None:
            while not ended.wait(WRITE_EVERY_S):
                guest.write()

        threads = [threading.Thread(target=write, args=[guest]) for guest in self.guests]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            ended.set()
            for thread in threads:
                thread.join()

    def _take_stock(self) -> None:
        self.hit.clear()
        daemons = map(self.room.find, (one["address"]
                                       for one in self.ask("metadata status")["daemons"]))
        self.voters = [one for one in daemons if one is not None and not one.is_witness]
        self.ids = {one["name"]: one["id"] for one in self.ask("volume list")}
        for drive in self.room.drives:
            drive.is_used = False
        for disk in self.ask("disk list").values():
            self._note_drive(self.room.find(disk["host"]), disk["device"])

    def _note_drive(self, machine: Machine | None, path: str) -> None:
        if machine is None or path not in machine.drives:
            raise Wrong(f"no finding is left, but a disk has the dead drive {path}")
        drive = machine.drives[path]
        drive.is_used = True
        drive.key = machine.path(DISK_KEY).read_bytes() if self.plan.encrypts else b""

    # ---- events -------------------------------------------------------------------------------

    def _draw_events(self) -> list[str]:
        sites = LAYOUTS[self.plan.layout]
        weights = dict.fromkeys(EVENTS, 2) | {
            "drive": 4, "host": 4, "witness": 3 * (WITNESS in sites), "site": 4 * bool(sites[0]),
            "key": 4 * self.plan.encrypts,
            "full": 6 * (self.plan.drive_bytes == SMALL_DRIVE_BYTES and not self.events["full"])}
        events: list[str] = []
        for _ in range(self.dice.randint(2, 3)):
            events += self.dice.choices(list(weights), list(weights.values()))
            if events[-1] in (*OPERATIONS, "witness", "site"):
                weights[events[-1]] = 0
        return sorted(events, key=lambda event: event not in OPERATIONS)

    def _break(self, events: list[str]) -> None:
        for number, event in enumerate(events):
            pause_s = self.dice.choice([0, 0, self.dice.uniform(0, PAUSE_MAX_S)])
            if number > 0 and events[number - 1] not in OPERATIONS:
                time.sleep(pause_s)
            hosts = self._storage_hosts()
            if hosts and getattr(self, "_" + event)(self.dice.choice(hosts)):
                self.events[event] += 1
            else:
                self.say(f"the event '{event}' is not possible now")

    def _drive(self, machine: Machine) -> bool:
        path = self.dice.choice([path for path, drive in machine.drives.items() if drive.is_used])
        self.say(f"EVENT drive: {path} of {machine.name} dies")
        self._destroy(machine, path)
        return True

    def _destroy(self, machine: Machine, path: str) -> None:
        machine.pull(path).destroy()
        self.hit.add(machine)

    def _lose(self, event: str, machines: list[Machine]) -> bool:
        """A host with disks and a metadata daemon stays."""
        if not machines or not any(one.is_on and one not in machines for one in self.voters):
            return False
        how = self.dice.choice(["loses power", "breaks, but its drives are intact", "burns",
                                "burns"])
        for machine in machines:
            self.say(f"EVENT {event}: {machine.name} {how}")
            machine.switch_off(Power.OFF if how == "loses power" else Power.BROKEN)
            if how == "burns":
                for path in list(machine.drives):
                    self._destroy(machine, path)
            elif how != "loses power" and self.plan.encrypts:
                self._lose_key(machine)
        return True

    def _host(self, machine: Machine) -> bool:
        return self._lose("host", [machine])

    def _witness(self, _: Machine) -> bool:
        return self._lose("witness", [one for one in self.room.running() if one.is_witness])

    def _site(self, machine: Machine) -> bool:
        return self._lose("site", [one for one in self.room.running()
                                   if one.site == machine.site != ""])

    def _lose_key(self, machine: Machine) -> None:
        machine.path(DISK_KEY).unlink(missing_ok=True)
        if not self.plan.has_recovery_key:
            self.keyless.update(machine.drives.values())
            self.hit.add(machine)

    def _key(self, machine: Machine) -> bool:
        if not machine.path(DISK_KEY).exists():
            return False
        restarts = self.dice.random() < 0.7
        self.say(f"EVENT key: {machine.name} loses its key" + ", and restarts" * restarts)
        self._lose_key(machine)
        if restarts:
            machine.switch_off(Power.OFF)
            machine.switch_on()
        return True

    def _full(self, _: Machine) -> bool:
        filler = Guest(f"filler{len(self.fillers)}", FILLER_CHUNKS, FILLER_BLOCK_BYTES)
        self.fillers.append(filler)
        self._create(filler)
        self.ids = {one["name"]: one["id"] for one in self.ask("volume list")}
        while filler.write():
            pass
        self.say(f"EVENT full: a guest writes {len(filler.acknowledged) // 4} MiB, until it fails")
        return True

    def _slow_down(self) -> None:
        """So that the next event meets the operation."""
        if self.dice.random() < 0.5:
            self.say("  background work is limited")
            self.ask("mgmtConfig backgroundLimit 1M")

    def _removal(self, machine: Machine) -> bool:
        """As the manual says, the host that takes over joins first."""
        token = self.repairer.terminal().run("storpoolctl cluster token").data
        if token is None:
            return False
        self._slow_down()
        new = self.room.new_machine(machine.site)
        new.ask(f"cluster join {token['token']}" + self._role(new))
        for path in new.drives:
            self._note_drive(new, path)
        for guest in [*self.guests, *self.fillers]:
            if guest.machine is machine:
                self.ask(f"detach volume {guest.volume} all force yes")
                new.ask(f"attach volume {guest.volume} here")
                guest.machine = new
        self.say(f"EVENT removal: {new.name} has joined, and that of {machine.name} begins")
        return self.tries(f"host {machine.name} remove noWait" + " force" * (self.copies == 2))

    def _move(self, _: Machine) -> bool:
        volume, template = self.dice.choice(self.guests).volume, f"other{self.events['move'] + 1}"
        self._slow_down()
        self.say(f"EVENT move: that of volume {volume} begins")
        return (self.tries(f"template {template} create replication {self.copies} placeAll default")
                and self.tries(f"volume {volume} update template {template}"))

    def _rotation(self, machine: Machine) -> bool:
        path = f"/srv/cluster{self.events['rotation'] + 1}.new"
        if not self.tries("secret rotate start " + path, machine):
            return False
        secrets = self.repairer.new_cluster_file = machine.path(path).read_bytes()
        phase = self.dice.choice(["start", "apply", "switch"])
        hosts = [one for one in self.room.running() if phase != "start" or self.dice.random() < 0.5]
        self.say(f"EVENT rotation: it is abandoned after '{phase}'; the new file is on "
                 + (", ".join(one.name for one in hosts) or "no host"))
        for one in hosts:
            one.ask("secret apply " + one.give("cluster", secrets))
        if phase == "switch":
            self.tries("secret rotate switch")
        return True

    # ---- checks -------------------------------------------------------------------------------

    def _excuse_losses(self, settled: list[set[int]]) -> None:
        """Only a block that the readable drives lack may be lost.

        `settled` had all their copies, each on a host of its own."""
        if not self.hit:
            return
        guests = [*self.guests, *self.fillers]
        for guest in guests:
            guest.excused = set(guest.sent)
        by_key = collections.defaultdict(list)
        for drive in self.room.drives:
            if drive.is_used and drive not in self.keyless:
                by_key[self.repairer.recovery_key or drive.key].append(drive)
        with tempfile.TemporaryDirectory(dir=os.environ.get("TEST_TMPDIR")) as folder:
            for key, drives in by_key.items():
                self._export(drives, key, Path(folder))
        if len(self.hit) < self.copies:
            for guest, offsets in zip(self.guests, settled, strict=True):
                guest.excused -= offsets
        self.say(f"{sum(len(one.excused & one.acknowledged) for one in guests)} acknowledged "
                 "blocks are on no readable drive")

    def _export(self, drives: list[Drive], key: bytes, folder: Path) -> None:
        """Takes back the excuse of each block that copies of these drives yield."""
        for drive in drives:
            drive.copy_to(folder / drive.name)
        (folder / "key").touch(0o600)
        (folder / "key").write_bytes(key)
        for guest in [*self.guests, *self.fillers]:
            done = subprocess.run(
                [self.room.folder / "bin/storpool_disk", *["--key=key"] * bool(key), "export",
                 str(self.ids[guest.volume]), "image", *(drive.name for drive in drives)],
                cwd=folder, capture_output=True, text=True, check=False)
            if done.returncode not in (0, 3):
                self.say(f"  no export of volume {guest.volume}: {done.stderr.strip()}")
            for image in folder.glob("image*"):
                guest.excused = guest.missing_in(image, guest.excused)
                image.unlink()

    def _check(self, steps: int) -> None:
        members = {one["name"] for one in self.ask("host list") if one["status"] != "removed"}
        for machine in self.room.machines:
            if machine.name not in members or self.room.find(machine.name) is not machine:
                machine.switch_off(Power.BROKEN)
            elif not machine.is_on:
                raise Wrong(f"no finding is left, but {machine.name} is a member and is off")
        guests = [*self.guests, *self.fillers]
        for guest in guests:
            self._attach(guest)
        lost = sum(guest.verify() for guest in guests)
        self._replace_damaged_volumes()
        for guest in self.guests:
            if not guest.write(patience_s=60):
                raise Wrong(f"volume {guest.volume} takes no writes")

        def is_protected() -> bool:
            status = self.ask("status")
            survives = status.get("survives", {})
            return bool(status["healthy"] and survives.get("anyHost")
                        and (survives["anySite"] or self.plan.layout != "sites"))

        try:
            wait_until("healthy, with full protection", is_protected, 60, 1,
                       lambda: self.ask("status"))
        except TimeoutError as error:
            raise Wrong(str(error)) from error
        self._take_stock()
        self.say(f"healthy after {steps} steps; {sum(len(one.acknowledged) for one in guests)} "
                 f"blocks are verified, and {lost} lost with their drives")

    def _replace_damaged_volumes(self) -> None:
        """Ranges of which no copy was left fail until their volume is deleted."""
        for finding in self.repairer.findings():
            if finding["kind"] != "ranges-lost":
                continue
            if not self.hit:
                raise Wrong(f"no drive was lost, but {finding['text']}")
            for guest in [*self.guests, *self.fillers]:
                self.ask(f"detach volume {guest.volume} all force yes")
                self.ask(f"volume {guest.volume} delete {guest.volume}")
            self.fillers = []
            self.guests = [Guest(one.volume + "2", CHUNKS, BLOCK_BYTES)
                           for one in self.guests]
            for guest in self.guests:
                self._create(guest)
