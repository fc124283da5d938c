"""What comments and pages cite exists: rules, such as 5.5c, design 4.12, R8 or S2, are defined
once in docs/internals; files that a page names are in the tree."""
import re

from tests.lint.source_tree import Finding, SourceTree

DESIGN = "docs/internals/"
# These pages number their own sections, which are not rules.
_FORMAT_PAGE = "-format.md"
# What defines one: "**5.5c.** ..." at the beginning of a line, or the heading of a section.
_DEFINED = re.compile(r"(?m)^(?:\*\*([\w.]+)\.\*\*|#+ (\d+(?:\.\d+)?)\.? )")

_LETTERED = r"[4-9]\.\d{1,2}[a-k]"
_NUMBERED = r"[4-9]\.\d{1,2}(?:\.\d)?"  # lower ones are versions: of a chain's writes, of programs
_NAMED = r"[RSI]\d{1,2}"
_RULE = rf"(?:{_LETTERED}|{_NUMBERED}|{_NAMED}[a-k]?)"
_GAP = r"[\s/#*]+"  # a comment may go on in the next line
_AND = rf"(?:,|;| and| to){_GAP}"
_CITED = (
    rf"(?<![\w.%:/-])({_LETTERED}|{_NAMED})(?=[a-k]?\b)(?![.-]\w)",
    # After the word, where a section may be meant, too.
    rf"\bdesign(?:{_GAP}sections?)?{_GAP}((?:{_RULE}|\d+)(?:{_AND}(?:{_RULE}|\d+))*)\b(?![.-]\w)",
    # Nothing but rules in brackets; behind a word these hold arguments.
    rf"(?<![\w)\]])[(\[]({_RULE}(?:{_AND}{_RULE})*)(?=[)\]:;])",
    # A comment that is a rule, or begins with one.
    rf"// ({_NUMBERED})(?=:|\n)",
)
# Lists that readers cannot open.
_ELSEWHERE = rf"\b(?:[Hh]azards?|[Rr]eference){_GAP}\d+(?:\.\d+)*"
# A file, by its whole path or the end of it; not generated ones, nor NAME.proto.
_FILE = r"`(?:\./)?((?:[\w.-]+/)*[a-z][\w-]*\.(?:cc|h|py|proto|md|txt|sh|bzl))`"


def _prose(source):
    """Comments and literals of C++, all of any other text."""
    if not source.is_cpp:
        return source.text
    return "".join(char if bare.isspace() else " "
                   for char, bare in zip(source.text, source.code, strict=True))


def _exists(rule, defined):
    """What has a letter behind R, S or I is a part of that; behind a number, a rule of its own."""
    return rule in defined or rule[0] in "RSI" and rule.rstrip("abcdefghijk") in defined


def _files(tree):
    ends = {path[at:] for path in tree.paths for at in range(len(path))
            if at == 0 or path[at - 1] == "/"}
    for source in tree.files.values():
        if not source.path.endswith(".md"):
            continue
        for number, match in source.find(_FILE, source.text):
            if match.group(1) not in ends:
                yield Finding(source.path, number, "citation", f"{match.group(1)} does not exist")


def _definitions(tree: SourceTree) -> tuple[set[str], set[Finding]]:
    """The numbers of all rules and sections, and findings about numbers used twice."""
    pages: dict[str, str] = {}
    findings = set()
    for path, source in tree.files.items():
        if not path.startswith(DESIGN) or path.endswith(_FORMAT_PAGE):
            continue
        for number, match in source.find(_DEFINED, source.text):
            rule = match.group(1) or match.group(2)
            if rule in pages:
                findings.add(Finding(path, number, "citation",
                                     f"{pages[rule]} already defines {rule}"))
            pages.setdefault(rule, path)
    return set(pages), findings


def check(tree):
    """Findings about citations of what is not in the design, or not in the repository."""
    defined, findings = _definitions(tree)
    findings.update(_files(tree))
    for source in tree.files.values():
        if source.path.startswith("third_party/") or source.path == "LICENSE":
            continue
        prose = _prose(source)
        for pattern in _CITED:
            for number, match in source.find(pattern, prose):
                for rule in re.findall(rf"{_RULE}|\d+", match.group(1)):
                    if not _exists(rule, defined):
                        findings.add(Finding(source.path, number, "citation",
                                             f"{DESIGN} has no rule {rule}"))
        for number, match in source.find(_ELSEWHERE, prose):
            findings.add(Finding(source.path, number, "citation",
                                 f"{match.group(0)} is not in the repository"))
    return sorted(findings)
