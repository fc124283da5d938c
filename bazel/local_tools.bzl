"""Finds the GCC whose C++ library clang uses, and the Python that runs the tests.

Actions run with a fixed PATH, on which the system's older versions come first. After a change of
compiler, `bazel sync --configure` looks again.
"""

_GCC_VERSION = 16

def _gcc(context):
    gcc = context.os.environ.get("CC", "gcc")
    version = context.execute([gcc, "-dumpversion"]).stdout.strip()
    if not version or int(version.split(".")[0]) < _GCC_VERSION:
        fail("The build needs GCC %d or later, but '%s' is %s. Put it first on PATH, or set CC." %
             (_GCC_VERSION, gcc, version or "missing"))
    library = context.execute([gcc, "-print-libgcc-file-name"]).stdout.strip()
    context.file("BUILD.bazel")
    context.file("paths.bzl", "GCC_DIRECTORY = %r\n" % str(context.path(library).realpath.dirname))

def _python(context):
    folder = context.os.environ.get("STORPOOL_WHEELS", "/var/tmp/storpool-wheels")
    context.file("BUILD.bazel")
    context.file("paths.bzl", "PYTHON = %r\n" % (folder + "/python/bin/python3"))

_gcc_repository = repository_rule(implementation = _gcc, configure = True, environ = ["CC"])
_python_repository = repository_rule(implementation = _python, environ = ["STORPOOL_WHEELS"])

def local_tools():
    """Declares @storpool_gcc and @storpool_python. tools/python.sh installs that Python."""
    _gcc_repository(name = "storpool_gcc")
    _python_repository(name = "storpool_python")
