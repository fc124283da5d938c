"""The product decides by an error's code and reason (lib/metadata/state/errors.h), never by the
words of its message, and does not rewrite them. Tests may."""
import re

from tests.lint.source_tree import Finding, SourceFile, SourceTree

# Of a status, and the fields that carry one between programs.
_MESSAGE = r"(?:(?:\.|->)(?:message|descr|reason|state_reason|error_message)|\bsp_last_message)\(\)"
_OWNER = r"(?:[\w.*]|->|\(\))*"
_FUNCTIONS = (r"StrContains\w*|StartsWith\w*|EndsWith\w*|StrSplit|StrReplaceAll|(?:Strip|Consume)"
              r"(?:Prefix|Suffix)|regex_\w+|strstr")
_METHODS = r"r?find\w*|starts_with|ends_with|contains|compare|replace"
_COPY = r"(?:std::string(?:_view)?\()?"


def _inspections(owner: str, text: str) -> str:
    """A pattern for each way to search or change the string that `owner` and `text` match."""
    return (rf"\b(?:{_FUNCTIONS})\(\s*{_COPY}{owner}{text}|\bStrReplaceAll\([^;]*&{text}"
            rf"|{text}\)?\s*\.(?:{_METHODS})\(")


def _lines(source: SourceFile) -> set[int]:
    compared = r"|\.(?:message|descr)\(\)\s*[!=]="
    lines = {number for number, _ in source.find(_inspections(_OWNER, _MESSAGE) + compared)}
    # A variable that holds one, until its function ends.
    for _, copy in source.find(rf"(?:string|string_view|auto)&? (\w+)(?: =\s*{_COPY}|\(|\{{)"
                               rf"{_OWNER}{_MESSAGE}"):
        end = source.code.find("\n}", copy.end())
        uses = source.find(_inspections("", rf"\b{copy.group(1)}\b"))
        lines |= {number for number, use in uses
                  if copy.end() <= use.start() and not 0 <= end < use.start()}
    return lines


def check(tree: SourceTree) -> list[Finding]:
    """Findings about code that reads the words of an error."""
    return [Finding(source.path, number, "message-words",
                    "give the error a reason, and decide by that")
            for source in tree.cpp("lib", "cli", "daemons", "bindings")
            if not (source.is_test or source.is_fuzz or "/testing/" in source.path)
            and re.search(_MESSAGE, source.code)
            for number in _lines(source)]
