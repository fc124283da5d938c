"""The product decides by an error's code, reason and objects (lib/base/reasons.h), never by the
words of a message, and does not rewrite them. Tests may. The manual lists each reason and kind."""
import os
import re

from tests.lint.source_tree import Finding, SourceFile, SourceTree

CONSTANTS = "lib/base/reasons.h"
MANUAL = "docs/reference/errors.md"
_PRODUCT = ("lib", "cli", "daemons", "bindings")

# Of a status, a finding or an alarm, and the fields that carry one between programs.
_FIELDS = r"message|descr|reason|state_reason|error_message|error|info|text|cause"
_MESSAGE = rf"(?:(?:\.|->)(?:{_FIELDS})|\bsp_last_message)\(\)"
# A parameter or variable that says by its name what it holds, and a constant with words to find.
_HOLDER = r"\b(?:\w*reason|why)\b"
_WORDS = r"(?:\w+::)*k\w*Reason\b"
_OWNER = r"(?:[\w.*]|->|\(\))*"
_FUNCTIONS = (r"StrContains\w*|StartsWith\w*|EndsWith\w*|StrSplit|StrReplaceAll|(?:Strip|Consume)"
              r"(?:Prefix|Suffix)|regex_\w+|strstr")
_METHODS = r"r?find\w*|starts_with|ends_with|contains|compare|replace"
_COPY = r"(?:std::string(?:_view)?\()?"

_PYTHON = r"(?:\bstr\((?:e|err|error|failure)\)|\w+\.(?:strerror|descr|message)\b)"
_OTHER_LANGUAGES = {
    ".py": rf"\bin {_PYTHON}|{_PYTHON}\.(?:startswith|endswith|find|split|replace)\("
           rf"|\bre\.\w+\(.*{_PYTHON}",
    ".go": r"(?:\bstrings\.\w+|\.MatchString)\(.*\.(?:(?:Error|Message|GetDescr)\(\)|Descr\b)",
    ".js": r"\.(?:message|descr|reason|cause)\??\.(?:includes|startsWith|endsWith|match|indexOf"
           r"|search|split|replace\w*)\("
           r"|/\.(?:test|exec)\([\w.?]*\.(?:message|descr|reason|cause)\)",
}


def _inspections(owner: str, text: str) -> str:
    """A pattern for each way to search or change the string that `owner` and `text` match."""
    return (rf"\b(?:{_FUNCTIONS})\(\s*{_COPY}{owner}{text}|\bStrReplaceAll\([^;]*&{text}"
            rf"|{text}\)?\s*(?:\.|->)(?:{_METHODS})\(")


def _lines(source: SourceFile) -> set[int]:
    pattern = "|".join([
        _inspections(_OWNER, _MESSAGE), _inspections(_OWNER, _HOLDER),
        r"\.(?:message|descr|state_reason)\(\)\s*[!=]=",
        rf"\b(?:{_FUNCTIONS})\([^;,]*,\s*{_WORDS}|\.(?:{_METHODS})\({_WORDS}"])
    lines = {number for number, _ in source.find(pattern)}
    # A variable that holds one, until its function ends.
    for _, copy in source.find(rf"(?:string|string_view|auto)&? (\w+)(?: =\s*{_COPY}|\(|\{{)"
                               rf"{_OWNER}{_MESSAGE}"):
        end = source.code.find("\n}", copy.end())
        uses = source.find(_inspections("", rf"\b{copy.group(1)}\b"))
        lines |= {number for number, use in uses
                  if copy.end() <= use.start() and not 0 <= end < use.start()}
    return lines


def _readers(tree: SourceTree) -> list[tuple[str, int]]:
    found = []
    for path in tree.paths:
        if (path.split("/")[0] not in _PRODUCT or path.startswith("lib/sim/")
                or re.search(r"/testing/|_(?:test|fuzz)\.\w+$", path)):
            continue
        source = tree.files.get(path)
        if source and source.is_cpp:
            if re.search(rf"{_MESSAGE}|[Rr]eason\b|why\b", source.code):
                found += [(path, number) for number in _lines(source)]
        elif pattern := _OTHER_LANGUAGES.get(os.path.splitext(path)[1]):
            with open(os.path.join(tree.root, path), encoding="utf-8") as text:
                found += [(path, number) for number, line in enumerate(text, 1)
                          if re.search(pattern, line)]
    return found


def _unlisted(tree: SourceTree) -> list[Finding]:
    """Compares the constants of each namespace with the first column of its table."""
    if CONSTANTS not in tree.files:
        return []
    code = tree.files[CONSTANTS].text
    manual = tree.files[MANUAL].text if MANUAL in tree.files else ""
    findings = []
    for namespace, heading in (("reasons", "## Reasons"), ("kinds", "## Kinds")):
        constants = code.partition(f"namespace {namespace} {{")[2].partition("}")[0]
        cells = re.findall(r"(?m)^\|([^|]*)", manual.partition(heading)[2].partition("\n## ")[0])
        differing = set(re.findall(r'"(\w+)"', constants)) ^ set(
            re.findall(r"`(\w+)`", "".join(cells)))
        findings += [Finding(CONSTANTS, 1, "reasons", f"{name} must be both here and in {MANUAL}")
                     for name in differing]
    return findings


def check(tree: SourceTree) -> list[Finding]:
    """Findings about code that reads the words of an error, and about undocumented constants."""
    return _unlisted(tree) + [
        Finding(path, number, "message-words", "give the error a reason, and decide by that")
        for path, number in _readers(tree)]
