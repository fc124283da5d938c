"""Python tests that start real daemons."""

_RUNNER = "//tests/runner:runner.py"

def cluster_test(name, srcs, main = None, args = [], tags = [], size = "large", **kwargs):
    """A py_test in a network namespace of its own, so that several can run at once.

    It runs outside Bazel's sandbox, which forbids mounts and loop devices. Its result is not
    shared between clones, because it depends on the installed programs and on the kernel.

    Args:
      name: of the test.
      srcs: its sources.
      main: the source to run; "<name>.py" by default.
      args: its arguments.
      tags: "slow" runs it only in ./test.sh --all; "timed" marks a user of
          tests/chaos/time_limits.py.
      size: Bazel's, for the timeout.
      **kwargs: as for py_test. shard_count splits the cases of a unittest program.
    """
    native.py_test(
        name = name,
        size = size,
        srcs = srcs + [_RUNNER],
        main = _RUNNER,
        args = ["%s/%s" % (native.package_name(), main or name + ".py")] + args,
        tags = tags + ["cluster", "local"],
        **kwargs
    )
