"""What a workspace needs that uses this one: docs/library.md has the lines."""

load(":local_tools.bzl", "local_tools")
load(":system_libraries.bzl", "system_libraries")

# Bazel 4's built-in WORKSPACE suffix wants to download these; ours are enough for C++ and offline.
_STAND_INS = [
    "remote_coverage_tools",
    "rules_cc",
    "rules_java",
]

def _stand_in(context):
    folder = context.path(Label("//:WORKSPACE")).dirname
    for part in ["third_party", "stubs", context.name]:
        folder = folder.get_child(part)
    for child in folder.readdir():
        context.symlink(child, child.basename)

_stand_in_repository = repository_rule(implementation = _stand_in, local = True)

def storpool_workspace():
    """Declares the system's libraries, and stand-ins for what Debian's Bazel would download."""
    local_tools()
    system_libraries()
    for name in _STAND_INS:
        if not native.existing_rule(name):
            _stand_in_repository(name = name)
