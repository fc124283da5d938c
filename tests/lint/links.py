"""Checks Markdown links, and paths under docs/ that any file mentions, including their anchors."""
import collections
import posixpath
import re
from collections.abc import Iterator

from tests.lint.source_tree import Finding, SourceFile, SourceTree

_CODE_BLOCK = r"(?ms)^ *```.*?^ *```"
_CODE_SPAN = r"`[^`]*`"
# An inline link, a link definition, an HTML attribute.
_LINKS = (r"\]\(([^)\s]+)[^)]*\)", r"(?m)^\[[^\]^\n]+\]: +(\S+)", r'\b(?:src|href)="([^"]+)"')
_DOC_PATH = r"(?<![\w/.-])docs/[\w/-]+\.\w+(?:#[\w-]+)?"
# Mentions the files of a made-up tree.
_OWN_TEST = "tests/lint/planted_test.py"


def _without(pattern: str, text: str) -> str:
    """Removes all matches but preserves line numbers."""
    return re.sub(pattern, lambda match: "\n" * match.group().count("\n"), text)


def _anchors(page: SourceFile) -> Iterator[str]:
    """The anchors that GitHub generates for a page's headings."""
    seen: collections.Counter[str] = collections.Counter()
    for heading in re.findall(r"(?m)^#+ +(.*\S)", _without(_CODE_BLOCK, page.text)):
        anchor = re.sub(r"\]\([^)]*\)|[^\w -]", "", heading).lower().replace(" ", "-")
        yield f"{anchor}-{seen[anchor]}" if seen[anchor] else anchor
        seen[anchor] += 1


def _references(source: SourceFile) -> Iterator[tuple[int, str]]:
    """Yields each local reference as (line number, PATH[#ANCHOR] relative to the root)."""
    if source.path != _OWN_TEST and "docs/" in source.text:
        for number, match in source.find(_DOC_PATH, source.text):
            yield number, match.group()
    if not source.path.endswith(".md"):
        return
    folder, name = posixpath.split(source.path)
    prose = _without(_CODE_SPAN, _without(_CODE_BLOCK, source.text))
    for pattern in _LINKS:
        for number, match in source.find(pattern, prose):
            path, mark, anchor = match.group(1).partition("#")
            if not re.match(r"[a-z]+:", path):
                path = posixpath.normpath(posixpath.join(folder, path or name))
                yield number, path + mark + anchor


def check(tree: SourceTree) -> Iterator[Finding]:
    """Findings about references to missing files, directories or headings."""
    for source in tree.files.values():
        for number, target in _references(source):
            path, _, anchor = target.partition("#")
            if path not in tree.paths and not any(p.startswith(path + "/") for p in tree.paths):
                yield Finding(source.path, number, "link", f"{path} does not exist")
            elif anchor and path.endswith(".md") and anchor not in _anchors(tree.files[path]):
                yield Finding(source.path, number, "link", f"{path} has no heading #{anchor}")
