"""An operator who does only what findings and refusals say, by pasting the printed commands.

It knows which hardware can be repaired, fills in placeholders, and supplies machines and drives.
It accepts no lower protection, and forces something only when no other remedy is left.
"""
import collections
import enum
import random
import re
import shlex
import time
from collections.abc import Callable
from typing import Any

from tests.histories.machines import CLUSTER_FILE, DISK_KEY, Answer, Machine, Power, Room, Wrong

Finding = Remedy = Step = dict[str, Any]

STEPS_MAX = 20
REFUSALS_MAX = 4  # of one command
DEPTH_MAX = 2  # of remedies in refusals of remedies
ADDITIONS_MAX = 3  # of hardware, by one remedy
LOOK_S = 1.5
STEADY_S = 5  # of a remedy before it is followed, and of health
NOTICE_S = 18  # Metadata needs up to 15 s to learn of a fault or a repair.
WAITS_S = 70  # without any change, when told to wait or when no remedy is left
REPAIR_S = 900
OF_THE_TEST_MACHINE = {"starved"}  # findings
UNIT_ACTIONS = {"start", "stop", "restart", "enable", "disable"}
LOWERS_PROTECTION = {"acceptRisk", "minCopies", "replication", "protection"}
ONLY_SHOWS = re.compile(r"(\w+ )?(list|status|explain|usedSpace|space)|recover|whatIf .*")
AGE = re.compile(r"\b[\d.]+ (ms|s|min)\b ?")  # It changes without any progress.
FOR_OTHER_HOSTS = re.compile(r"[Rr]un this on (.*):\n +(.*)\n")


class Resort(enum.IntEnum):
    NEW = enum.auto()
    MORE_HARDWARE = enum.auto()
    FORCE = enum.auto()


def words_of(remedy: Remedy) -> set[str]:
    return {word for step in remedy["steps"] for word in step["words"]}


def word_after(words: list[str], word: str) -> str:
    return words[words.index(word) + 1] if word in words[:-1] else ""


def is_wait(remedy: Remedy) -> bool:
    return bool(remedy["steps"][0]["action"] == "wait")


def forces(remedy: Remedy) -> bool:
    return bool(words_of(remedy) & {"force", "discardWrites"})


def adds_hardware(remedy: Remedy) -> bool:
    words = words_of(remedy)
    return "add" in words or ("join" in words and "replace" not in words)


def describe(remedy: Remedy) -> str:
    where = f"at {remedy['machine']} ({remedy['host']}), " if remedy["machine"] else ""
    return "\n      ".join([where + remedy["text"], *remedy["commands"]])


def name_of(finding: Finding) -> str:
    return f"{finding['kind']} {finding['subject']}"


def is_open(finding: Finding) -> bool:
    """The owner of a volume with lost ranges replaces it; the reads show if that was needless."""
    if (finding["kind"] in {*OF_THE_TEST_MACHINE, "ranges-lost"}
            or finding["cause"].startswith("lost ranges")):
        return False
    return (finding["severity"] != "note" or finding["kind"] == "host-removal"
            or any(map(is_wait, finding["remedies"][:1])))


def remedies_of(refusal: Answer) -> list[Remedy]:
    """Some messages list the commands themselves, below the text of each remedy."""
    remedies: list[Remedy] = refusal.error.get("remedies", [])
    for remedy in remedies:
        listed = re.search(re.escape(remedy["text"]) + r"((\n {6}.*)+)", refusal.error["descr"])
        if listed and not remedy["commands"]:
            remedy["commands"] = [line.strip() for line in listed[1].strip().splitlines()]
    return remedies


def printed_lines(remedy: Remedy) -> list[str]:
    """For each step, its command as the operator reads it; empty if it has none."""
    commands = [line for line in remedy["commands"] if not line.startswith("#")]
    lines = []
    for step in remedy["steps"]:
        words = step["words"]
        if step["action"] not in {"storpoolctl", "program", *UNIT_ACTIONS}:
            lines.append("")
        elif commands and shlex.split(commands[0])[-len(words):] == words:
            lines.append(commands.pop(0))
        elif shlex.join(words) in remedy["text"]:
            lines.append("storpoolctl " * (step["action"] == "storpoolctl") + shlex.join(words))
        else:
            raise Wrong(f"a remedy does not print its step {words}: {describe(remedy)}")
    return lines


class Repairer:
    def __init__(self, room: Room, say: Callable[[str], None], bays: int,
                 drive_bytes: int) -> None:
        self.room, self.say, self.bays, self.drive_bytes = room, say, bays, drive_bytes
        self.dice = random.Random()
        self.recovery_key = b""
        self.new_cluster_file = b""  # of the latest rotation
        self.token = ""
        self.seat: Machine | None = None  # where commands for any host run
        self.may_force = False
        self.changes = 0
        # Both by the words of a remedy.
        self.followed: collections.Counter[str] = collections.Counter()  # until no finding has it
        self.refused: dict[str, bool] = {}  # also by force? Until another remedy has worked.

    def terminal(self) -> Machine:
        if self.seat is None or not self.seat.is_on:
            self.seat = min(self.room.running(), key=lambda one: one.is_witness)
        return self.seat

    def findings(self) -> list[Finding]:
        """If no host gets an answer, the errors count as findings."""
        errors = []
        for machine in sorted(self.room.running(),
                              key=lambda one: (one is not self.seat, one.is_witness)):
            answer = machine.run("storpoolctl explain")
            if answer.data is not None:
                self.seat = machine
                return list(answer.data)
            errors.append({"kind": "error", "subject": machine.name, "severity": "critical",
                           "text": answer.text, "cause": "",
                           "remedies": remedies_of(answer)})
            if errors[-1]["remedies"]:
                self.seat = machine
                return errors[-1:]
        return errors

    def repair(self) -> int:
        """Until nothing is left to do or to wait for. Returns the number of steps."""
        self.followed.clear()
        self.refused.clear()
        steps, began = 0, time.monotonic()
        seen, since = None, time.monotonic()
        offered: dict[str, float] = {}  # since when
        while True:
            findings = [one for one in self.findings() if is_open(one)]
            waits = [one for one in findings if any(map(is_wait, one["remedies"]))]
            now = [name_of(one) for one in findings], [AGE.sub("", one["text"]) for one in waits]
            if now != seen:
                if seen is None or now[0] != seen[0]:
                    self.say("sees " + (", ".join(now[0]) or "nothing"))
                seen, since = now, time.monotonic()
            steady_s = time.monotonic() - since
            if not findings and steady_s >= STEADY_S and time.monotonic() - began >= NOTICE_S:
                return steps
            # `explain` shows no remedies for the details of another finding.
            remedies = {describe(remedy): remedy for one in findings if "detailOf" not in one
                        for remedy in one["remedies"]}
            offered = {key: offered.get(key, time.monotonic()) for key in remedies}
            if steady_s >= STEADY_S:
                self.followed = collections.Counter(
                    {key: count for key, count in self.followed.items() if key in offered})
            remedy = self._choose([remedies[key] for key, at in offered.items()
                                   if time.monotonic() - at >= STEADY_S],
                                  steady_s >= NOTICE_S * (2 if waits else 1))
            if remedy is None and steady_s > WAITS_S:
                raise self._stuck("no remedy is left", findings)
            if (remedy and steps == STEPS_MAX) or time.monotonic() - began > REPAIR_S:
                raise self._stuck(f"no end after {steps} steps", findings)
            if remedy is None:
                time.sleep(LOOK_S)
                continue
            changes = self.changes
            if has_worked := self._follow(remedy, 0):
                self.followed[describe(remedy)] += 1
            else:
                self.refused[describe(remedy)] = self.may_force
            if self.changes != changes:
                steps, since = steps + 1, time.monotonic()
                if has_worked:
                    self.refused.clear()
                time.sleep(LOOK_S)

    @staticmethod
    def _stuck(why: str, findings: list[Finding]) -> Wrong:
        lines = [why]
        for finding in findings:
            lines.append(f"  {name_of(finding)}: {finding['text']}; because {finding['cause']}")
            lines += ["    - " + describe(remedy) for remedy in finding["remedies"]]
        return Wrong("\n".join(lines))

    def _choose(self, remedies: list[Remedy], is_stuck: bool) -> Remedy | None:
        """Mostly the first remedy of the first finding. But each is said to be enough."""
        for resort in Resort if is_stuck else [Resort.NEW]:
            self.may_force = resort == Resort.FORCE
            choices = [remedy for remedy in remedies
                       if self._is_untried(remedy, resort) and self._is_possible(remedy)]
            while len(choices) > 1 and not self.may_force and self.dice.random() < 0.25:
                del choices[0]
            if choices:
                return choices[0]
        return None

    def _is_untried(self, remedy: Remedy, resort: Resort) -> bool:
        key = describe(remedy)
        times = ADDITIONS_MAX if resort == Resort.MORE_HARDWARE and adds_hardware(remedy) else 1
        return (self.followed[key] < times and forces(remedy) <= self.may_force
                and (key not in self.refused or self.refused[key] < self.may_force))

    def _is_possible(self, remedy: Remedy, here: Machine | None = None) -> bool:
        """It has waited, the network works, and what a setting names is lost for good."""
        first, actions = remedy["steps"][0], {step["action"] for step in remedy["steps"]}
        off = [one for one in self.room.machines if one.power == Power.OFF]
        machine = self.room.find(first["host"])
        if "on a host that was set up by hand" in remedy["text"]:
            return False
        if "if no key is left" in remedy["text"] and self.recovery_key:
            return False
        if "says that no drive works" in remedy["text"] and machine is not None and any(
                drive.is_used for drive in machine.drives.values()):
            return False
        if first["action"] == "repair_host" and not first["machine"]:
            return bool(off)
        if first["action"] == "repair_host" and machine is not None and not machine.is_on:
            return machine in off
        if is_wait(remedy) or actions == {"set_option"} or (off and "continue" in first["words"]):
            return False
        return all(self._can_take(step, off, here) for step in remedy["steps"])

    def _can_take(self, step: Step, off: list[Machine], here: Machine | None) -> bool:
        words, machine = step["words"], self.room.find(step["host"] or step["machine"])
        if machine is not None and not machine.is_on:
            return False
        if step["action"] in UNIT_ACTIONS:
            return (machine if step["machine"] else here) is not None
        if step["action"] not in ("storpoolctl", "program"):
            return step["action"] not in ("by_hand", "repair_network", "reserve_cores")
        named = [one for one in map(self.room.find, words) if one is not None]
        if "cancelRemove" in words:
            return all(one.is_on for one in named)
        if {"remove", "forget", "replace"} & set(words) and self._gives_up_too_much(words, named,
                                                                                    off):
            return False
        known = {"PATH", "TOKEN", "SITE", "NEW_KEY", "GROUP"}
        known |= {"FILE"} if words[:2] == ["secret", "apply"] else set()
        known |= {"RECOVERY_KEY"} if self.recovery_key else set()
        has_new_address = words == ["cluster", "renumber"]
        return (not has_new_address and not {"doctor", *LOWERS_PROTECTION} & set(words)
                and all(words[index] in known for index in step["placeholders"]))

    def _gives_up_too_much(self, words: list[str], named: list[Machine],
                           off: list[Machine]) -> bool:
        """A host that only lacks power, a whole site, or a locked drive that it can open."""
        if any(one in off for one in named):
            return True
        if words[:2] == ["service", "node"]:
            hosts = self.terminal().run("storpoolctl host list").data or []
            return any(self.room.find(one["name"]) in off for one in hosts
                       if int(words[2]) in one["nodes"])
        if words[0] == "host" and named and named[0].site:
            return not any(one.site == named[0].site and one is not named[0]
                           for one in self.room.running())
        if words[0] != "disk" or not self.recovery_key or words[2] == "remove":
            return False
        disks = self.terminal().run("storpoolctl disk list").data or {}
        return bool(disks.get(words[1], {}).get("status") == "locked")

    def _follow(self, remedy: Remedy, depth: int, here: Machine | None = None) -> bool:
        self.say("follows: " + describe(remedy))
        for step, line in zip(remedy["steps"], printed_lines(remedy), strict=True):
            machine = self.room.find(step["host"] or step["machine"])
            if step["action"] == "repair_host":
                for one in self.room.machines:
                    if one.power == Power.OFF and (one is machine or not step["machine"]):
                        self.say(f"  switches {one.name} on")
                        one.switch_on()
                        self.changes += 1
            elif step["words"][:2] == ["cluster", "join"]:
                if not self._join(line, step, depth):
                    return False
            elif line:
                machine = machine or here or self.terminal()
                if not self._paste(self._fill_in(line, step, machine, remedy), machine, depth):
                    return False
        return True

    def _fill_in(self, line: str, step: Step, machine: Machine, remedy: Remedy | None) -> str:
        def cluster_file() -> str:
            is_new = remedy is not None and re.search("new(est)? cluster file", remedy["text"])
            return machine.give("cluster", (is_new and self.new_cluster_file)
                                or self.terminal().path(CLUSTER_FILE).read_bytes())

        values: dict[str, Callable[[], str]] = {
            "PATH": lambda: machine.plug(self.room.new_drive(self.drive_bytes)),
            "TOKEN": lambda: self.token,
            "SITE": lambda: machine.site,
            "GROUP": lambda: "default",
            "FILE": cluster_file,
            "NEW_KEY": lambda: DISK_KEY,
            "RECOVERY_KEY": lambda: machine.give("recovery-key", self.recovery_key)}
        for index in step["placeholders"]:
            word = step["words"][index]
            line = re.sub(rf"(?<= ){word}\b", values[word](), line, count=1)
        return line

    def _join(self, line: str, step: Step, depth: int) -> bool:
        """On a new machine, which often has the name, the address or the drives of the lost one."""
        words = step["words"]
        lost = self.room.find(word_after(words, "replace"))
        site = lost.site if lost else word_after(words, "site")
        if site == "SITE":
            sites = collections.Counter({one.site: 0 for one in self.room.machines if one.site})
            sites.update(one.site for one in self.room.running() if one.site)
            site = min(sites, key=lambda name: sites[name])
        is_gone = lost is not None and lost.power == Power.BROKEN
        name, port, drives = (is_gone and self.dice.random() < 0.5 for _ in range(3))
        machine = self.room.new_machine(site, lost.name if lost and name else "",
                                        lost.port if lost and port else None)
        machine.is_witness = "witness" in words
        self.say(f"  supplies {machine.name} at {machine.port.address}")
        if "PATH" in words:
            paths = self._move_drives(lost, machine) if drives else []
            paths += [machine.plug(self.room.new_drive(self.drive_bytes))
                      for _ in range(self.bays - len(paths))]
            line = line.replace(" PATH", " " + " ".join(paths))
            step = {**step, "placeholders": [one for one in step["placeholders"]
                                             if words[one] != "PATH"]}
        has_joined = self._paste(self._fill_in(line, step, machine, None), machine, depth)
        if not machine.is_set_up:
            machine.switch_off(Power.BROKEN)
            for path in [path for path, drive in machine.drives.items() if lost and drive.is_used]:
                assert lost is not None
                lost.plug(machine.pull(path))
        return has_joined

    def _move_drives(self, lost: Machine | None, machine: Machine) -> list[str]:
        """Those that work, and that a key opens."""
        if lost is None or lost.is_on:
            return []
        return [machine.plug(lost.pull(path)) for path, drive in list(lost.drives.items())
                if drive.is_used and (self.recovery_key or not drive.key)]

    def _paste(self, line: str, machine: Machine, depth: int) -> bool:
        """Follows the remedies of refusals."""
        followed: set[str] = set()
        for _ in range(REFUSALS_MAX):
            answer = self._run(line, machine)
            if answer.code == 0:
                return True
            if depth == DEPTH_MAX:
                break
            if "'recoveryKey SOURCE'" in answer.text and self.recovery_key:
                line += " recoveryKey " + machine.give("recovery-key", self.recovery_key)
                continue
            for remedy in remedies_of(answer):
                if forces(remedy) > self.may_force or describe(remedy) in followed:
                    continue
                followed.add(describe(remedy))
                option = next((step["words"] for step in remedy["steps"]
                               if step["action"] == "set_option"), None)
                if option is not None:
                    if (longer := self._with_option(line, option, machine)) != line:
                        line = longer
                        break
                elif (self._is_possible(remedy, machine)
                      and self._follow(remedy, depth + 1, machine)):
                    break
            else:
                if not answer.error.get("transient") or followed:
                    break
                time.sleep(STEADY_S)
        return False

    def _run(self, line: str, machine: Machine) -> Answer:
        """While a command waits, it may print what to run on other hosts, or why it is stuck."""
        told = set()

        def watch(text: str) -> bool:
            for names, command in FOR_OTHER_HOSTS.findall(text):
                for other in map(self.room.find, names.split(", ")):
                    if other is not None and other.is_on and (other, command) not in told:
                        told.add((other, command))
                        self._paste(command, other, DEPTH_MAX)
            return bool(re.search(r"(see '(storpoolctl )?explain'|add 'force yes')\n$", text))

        self.say(f"  {machine.name}# {line.replace(self.token or 'TOKEN', 'TOKEN')}")
        answer = machine.run(line, watch)
        words = line.removeprefix("storpoolctl ")
        if answer.code != 0:
            self.say(f"  refused ({answer.code}): " + answer.text[-2000:].replace("\n", "\n    "))
        elif words == "cluster token":
            self.token = answer.data["token"]
        elif not ONLY_SHOWS.fullmatch(words):
            self.changes += 1
        if answer.code in (126, 127) or (answer.code == 1 and answer.error):
            raise Wrong(f"'{line}' is not understood: {answer.text}")
        return answer

    def _with_option(self, line: str, option: list[str], machine: Machine) -> str:
        """Unchanged if it has the option already, or nothing to give for it."""
        words = shlex.split(line)
        if option == ["disks"]:
            paths = self._move_drives(self.room.find(word_after(words, "replace")), machine)
            return line.replace(" disks ", " ".join([" disks", *paths, ""]))
        if option[0] in (*words, "erase") or any(word[:2].isupper() for word in option):
            return line
        return f"{line} {shlex.join(option)}"
