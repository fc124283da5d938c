"""Every remedy of every finding and refusal renders for every way of running, or is named here.

No set of scenarios reaches every remedy, and a new one would be missed. So the remedies are read
from the sources, where each step is a literal, and given to the real renderers and parser."""

import collections
import os
import re
import shlex
import subprocess
import unittest

from tests.lint import cpp_text
from tests.lint.source_tree import SourceTree

# Functions with a remedy that a pod cannot take: it cannot stay without one of its daemons, and the
# chart runs no bridge.
NOT_IN_PODS = {"AddBridge", "AddDiskOut", "AddFreedElsewhere", "AddGivenUp", "AddHalted",
               "AddLockedDisk", "AddRemediesForLostHost", "AddShareWarning",
               "Call(HostEnrollRequest)", "Call(MetadataAddRequest)", "CheckCanShutDown",
               "CheckDown", "CheckMember", "CheckOtherDaemons", "HasNoState", "OfStandbys",
               "RemediesForDivergence", "RemediesForStall", "WhileStopped"}
# Functions with a remedy that speaks of starting or stopping, and has no such step.
ONLY_IN_TEXT = {
    # The finding about each daemon that is down has the step.
    "AddLeftBehindHosts", "AddLogSpace", "AddMissingVotes", "AddRotationFinding",
    "AddSiteWithQuorum", "RemediesForStall",
    # Only the operator knows the host or the directory.
    "AddHalted", "CheckNotMoved", "CheckRaise",
    # They mean something else: a guest, another program, a requirement, or no restart.
    "AddRefusedSessions", "AddUnencryptedDisks", "ExplainStall", "OccupyPorts", "OfListeners"}
# Values for which an id does not do, by the word before them.
VALUES = {"acceptRisk": "host", "remove": "host", "detach": "volume",
          "rotate": "switch", "service": "node 1", "role": "read"}

CALL = re.compile(r"(?:\.Remedy|return Remedy|\bAddWarning"
                  r"|\bremedy::(Make|Option|AtNode|AtClient|Advise))\(")
STEP = re.compile(r'Do::(?P<action>[A-Z_]+)\b(?:, \{(?P<words>(?!"storpoolctl )[^{}]*)\})?'
                  r'|remedy::Setting\("(?P<key>\w+)"\)'
                  r'|(?:[{,]|Step|Step \w+|\w+|return) ?\(?'
                  r'"(?P<command>(?:storpoolctl|storpool_disk|mv|chown|install) [^"]*)"')
LITERAL = re.compile(r'"((?:[^"\\]|\\.)*)"')
DAEMONS = {f"remedy::k{name}": f"storpool_{name.lower()}"
           for name in ("Metadata", "Node", "Client", "Bridge")}
IN_TEXT = ("READ_LOG", "SET_OPTION", "REPEAT")

Remedy = collections.namedtuple("Remedy", "function text steps")


def functions_of(source):
    """Yields the name and the code of each, on one line, with string constants put in."""
    lines = [re.sub(r"(?:^\s*|  )// .*", "", line) for line in source.lines]

    def joined(part):
        return re.sub(r'(?<=[^\\(])" "(?=[^,)])', "", " ".join(line.strip() for line in part))

    constants = dict(re.findall(r'constexpr char (k\w+)\[\] = ("[^"]*");', joined(lines)))
    for first, count in cpp_text.functions(source.code):
        code = re.sub(r'constexpr char k\w+\[\] = "[^"]*";', "",
                      joined(lines[first - 1:first - 1 + count]))
        name = re.search(r"Call\(const (\w+)|(\w+)\(", code)
        yield (name[2] or f"Call({name[1]})",
               re.sub(r"\bk[A-Z]\w+", lambda name: constants.get(name[0], name[0]), code))


def words_of(code):
    return [DAEMONS.get(word) or (word[1:-1] if word.startswith('"') else "value")
            for word in code.split(", ")] if code else []


def steps_of(code):
    steps = []
    for step in STEP.finditer(code):
        if step["action"]:
            steps.append(" ".join([step["action"], *words_of(step["words"])]))
        else:
            steps.append(step["command"] or "SET_OPTION " + step["key"])
    return steps


def calls_in(code):
    """Yields each call that makes a remedy, and its arguments without the calls among them."""
    bare = cpp_text.strip(code)
    for call in reversed(list(CALL.finditer(bare))):
        end, depth = call.end(), 1
        while depth:
            depth += (bare[end] == "(") - (bare[end] == ")")
            end += 1
        arguments = code[call.end():end - 1]
        code = code[:call.start()] + "@" * (end - call.start()) + code[end:]
        if "@@" not in arguments or call[1] == "Advise":
            yield call[1], arguments
    yield "rest", code


def steps_of_helpers(code, helpers):
    return [step for name in re.findall(r"(\w+)\(", code) for step in helpers.get(name, [])]


def remedies_of(name, code, helpers):
    """A call that uses a variable for steps gets those that its function has outside of calls."""
    *calls, (_, rest) = calls_in(code)
    loose = steps_of(rest) + steps_of_helpers(rest.partition("{")[2], helpers)
    variables = re.findall(r"\b(?:Steps?|auto) (\w+)", rest) + re.findall(r", (\w+)\(Do::", rest)
    for kind, arguments in calls:
        steps, bare = steps_of(arguments), cpp_text.strip(arguments)
        if kind == "Option":
            listed = re.search(r"\{([^{}]*)\}$", arguments)  # or else a variable
            steps = [" ".join(["SET_OPTION", *words_of(listed[1] if listed else "option")])]
        elif kind in ("AtNode", "AtClient"):
            steps = [f"{steps[0]} storpool_{kind[2:].lower()}"]
        if any(re.search(rf"\b{variable}\b", bare) for variable in variables):
            steps += loose
        steps += steps_of_helpers(bare, helpers)
        text = " ".join(one for one in LITERAL.findall(arguments) if one not in steps)
        if steps or (text and kind != "Advise"):
            yield Remedy(name, text, steps)
    for step in loose:
        yield Remedy(name, "{}" if step.startswith(IN_TEXT) else "", [step])


def product_sources():
    root = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
    return [source for source in SourceTree(root).cpp("lib", "cli", "daemons", "bindings")
            if not (source.is_test or "/testing/" in source.path
                    or source.path.startswith("lib/remedy/"))]


class RemediesTest(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.sources = product_sources()
        cls.functions = [one for source in cls.sources
                         if re.search(r"\bremedy::|\bRemedy\b|\bDo::|\bAddWarning", source.code)
                         for one in functions_of(source)]
        helpers = {name: steps_of(code) for name, code in cls.functions
                   if re.match(r"(?:remedy::)?Steps? ", code)}
        cls.remedies = [remedy for name, code in cls.functions
                        if name in helpers or CALL.search(code) or re.search(r"\bDo::|::Step", code)
                        for remedy in remedies_of(name, code, helpers)]
        cls.program = subprocess.Popen(["tests/remedies/render_steps"], text=True,
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        cls.addClassCleanup(cls.program.communicate)

    def ask(self, *fields):
        print("\t".join(fields), file=self.program.stdin, flush=True)
        answer = self.program.stdout.readline()
        self.assertTrue(answer, fields)
        return answer[:-1].split("\t")

    def renderings(self):
        for runner in self.ask("runners"):
            for remedy in self.remedies:
                for machine in ("", "node 1"):
                    text, *commands = self.ask(runner, machine, remedy.text, *remedy.steps)
                    yield runner, remedy, text, commands

    def why_refused(self, command):
        words = shlex.split(command)
        words = words[words.index("storpoolctl") + 1:]
        return self.ask("parse", *(
            VALUES.get(before, "1") if re.match(r"\$\d|[A-Z]{2}", word) else word
            for before, word in zip(["", *words], words, strict=False)))[0]

    def test_every_remedy_renders_for_every_runner(self):
        impossible = collections.defaultdict(set)
        for runner, remedy, text, commands in self.renderings():
            with self.subTest(runner=runner, remedy=remedy):
                self.assertNotRegex(text, r"\{\w*\}")
                if runner not in ("KIND_UNSPECIFIED", "SYSTEMD"):
                    self.assertNotRegex(" ".join([text, *commands]), "systemctl|journalctl|runuser")
                if not runner.endswith("_POD"):
                    self.assertNotIn("kubectl", " ".join([text, *commands]))
            if "not possible" in text:
                impossible[runner].add(remedy.function)
        self.assertEqual(impossible, {"STORAGE_POD": NOT_IN_PODS, "CLIENT_POD": NOT_IN_PODS})

    def test_storpoolctl_accepts_every_command(self):
        commands = {step for remedy in self.remedies for step in remedy.steps
                    if step.startswith("storpoolctl ")}
        for _, _, _, rendered in self.renderings():
            commands |= {one for one in rendered if re.search("^(.* -- )?storpoolctl ", one)}
        self.assertGreater(len(commands), 100)
        self.assertEqual([f"{one}: {why}" for one in commands if (why := self.why_refused(one))],
                         [])
        self.assertTrue(self.why_refused("storpoolctl disk $0 forgot"))

    def test_no_remedy_leaves_daemons_or_settings_to_its_text(self):
        def lacks(remedy, in_text, in_steps):
            return re.search(in_text, remedy.text) and not re.search(in_steps, str(remedy.steps))

        self.assertEqual({remedy.function for remedy in self.remedies
                          if lacks(remedy, r"\b((re)?start|stop)\b", "START|STOP|ENABLE|DISABLE")
                          or lacks(remedy, "STORPOOL_", "STORPOOL_")}, ONLY_IN_TEXT)

    def test_no_finding_or_remedy_escapes(self):
        by_hand = r"\b(set_pattern|(add|mutable)_steps)\("
        self.assertEqual([one.path for one in self.sources if re.search(by_hand, one.code)], [])
        with_remedies = {remedy.function for remedy in self.remedies}
        with_findings = [(name, code) for source in self.sources if "Finding::" in source.code
                         for name, code in functions_of(source)
                         if re.search(r"\.Add\(.*Finding::", code)]
        self.assertGreater(len(with_findings), 60)
        self.assertEqual([name for name, code in with_findings
                          if not with_remedies & set(re.findall(r"(\w+)\(", code))], [])


if __name__ == "__main__":
    unittest.main()
