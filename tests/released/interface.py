"""What people and scripts use of the programs, as lines of text: flags, commands, JSON calls, and
how storpoolctl answers."""
import re
import subprocess

DAEMONS = ("storpool_metadata", "storpool_node", "storpool_client", "storpool_bridge",
           "storpool_csi", "storpool_pod")
OPENAPI = "docs/openapi.yaml"


def printed(*command):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def flags(programs):
    """"storpool_node --id": of all daemons."""
    return [f"{daemon} {flag}" for daemon in DAEMONS
            for flag in re.findall(r"(?m)^  (--\w+)", printed(programs[daemon], "--help"))]


def options(programs):
    """"storpoolctl -f": those of the man page."""
    section = printed(programs["storpoolctl"], "--man").split(".SH OPTIONS")[1].split("\n.SH")[0]
    names = re.findall(r"(?m)^\.B ([\\\-\w]+)", section)
    return ["storpoolctl " + name.replace("\\", "") for name in names]


def subcommands(programs):
    """"storpool_disk verify": of the bridge and the disk tool, with the latter's options."""
    bridge, disk = (printed(programs[tool], "--help")
                    for tool in ("storpool_bridge", "storpool_disk"))
    return (re.findall(r"(?m)^  (storpool_bridge \w+)", bridge) +
            [f"storpool_disk {word}" for word in (
                *re.findall(r"(?m)^  storpool_disk (?:\[-j\] )?([\w-]+)", disk),
                *re.findall(r"(?m)^--?\w+", disk))])


def commands(programs):
    """"volume NAME create [size SIZE] ...": as the man page has them."""
    return re.findall(r"(?m)^\.SS (.*)", printed(programs["storpoolctl"], "--man"))


def parameters(command):
    """("volume NAME create", {"size", "template", ...}); alternatives are parameters, too."""
    name = re.split(r" \[", command)[0]
    return name, set(re.findall(r"[a-z]\w*", command[len(name):]))


def calls():
    """"GET VolumesList": those of the description of the JSON API."""
    found, path = [], None
    with open(OPENAPI, encoding="utf-8") as f:
        for line in f:
            if match := re.match(r"  /(\S*):$", line):
                path = match.group(1)
            elif path and (match := re.match(r"    (get|post):$", line)):
                found.append(f"{match.group(1).upper()} {path}")
            elif line.startswith("components:"):
                break
    return found


def answer(storpoolctl, cluster, words):
    """"EXIT ERROR", such as "3 objectDoesNotExist" or "0 -"."""
    done = subprocess.run([storpoolctl, f"--metadata={cluster.metadata_address}", *words.split()],
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          text=True, timeout=120, check=False, cwd=cluster.folder)
    error = re.search(r"^Error: (\w+):", done.stderr, re.MULTILINE)
    return f"{done.returncode} {error.group(1) if error else '-'}"


def answers(storpoolctl, cluster, all_words):
    """"EXIT ERROR WORDS" of each."""
    return [f"{answer(storpoolctl, cluster, words)} {words}" for words in all_words]


def answers_again(storpoolctl, cluster, lines):
    """The same of those whose answers are known."""
    return answers(storpoolctl, cluster, [line.split(" ", 2)[2] for line in lines])
