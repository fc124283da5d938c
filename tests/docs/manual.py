"""Reads commands from the manual, so that tests run them exactly as printed."""
import re

_BLOCK_OR_HEADING = re.compile(r"^```\w*\n(.*?)^```$|^#+ ([^\n]*)", re.MULTILINE | re.DOTALL)


def blocks(page: str, heading: str) -> list[str]:
    """The code blocks between a heading and the next heading of any level."""
    with open(page, encoding="utf-8") as f:
        text = f.read()
    found, current = [], None
    for block, title in _BLOCK_OR_HEADING.findall(text):
        if title:
            current = title
        elif current == heading:
            found.append(block)
    if not found:
        raise LookupError(f"{page} has no code under the heading '{heading}'")
    return found
