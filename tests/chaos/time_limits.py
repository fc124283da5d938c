"""Limits on elapsed real time for scenarios with real daemons.

Elapsed time says little while other tests compete for the CPU, so a scenario only reports what it
measured. The limits are enforced when the tests tagged "timed" run one at a time:

    bazel test --config=timed //tests/...

./test.sh --all does that. The simulator checks failover times in virtual time in every run.
"""
import os

LIMITS_S = {
    "I/O pause after a node is killed": 5,
    "I/O pause after a machine with the metadata leader is lost": 10,
    "I/O pause after a site is lost or cut off": 8,
    "I/O pause during metadata failover": 2,
    "I/O latency of other disks during drive changes": 1,
    "metadata failover": 5,
    "median metadata failover": 3,
    "move of the floating address": 5,
    "iSCSI pause after a controller exits": 5,
    "iSCSI pause after a controller is unplugged": 8,
    "iSCSI pause without failover": 1,
    "template change for 1000 volumes": 1,
    "dashboard update after a node is killed": 3,
    # Longer than os-brick's ten attempts on an open volume, shorter than its wait after an error
    # that is marked transient.
    "forced detach by os-brick": 20,
}


def report_time(what, seconds):
    text = f"{what}: {seconds:.2f} s (limit {LIMITS_S[what]} s)"
    print(text, flush=True)
    if os.environ.get("STORPOOL_TEST_TIMED") and seconds >= LIMITS_S[what]:
        raise TimeoutError(text)
