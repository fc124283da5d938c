#!/bin/bash
# Runs the tests of libstorpool; ./test.sh --help says more.
set -uo pipefail
[[ -z ${RELEASED_PROGRAMS:-} ]] || RELEASED_PROGRAMS=$(realpath -e "$RELEASED_PROGRAMS") || exit 2
cd "$(dirname "$(realpath "$0")")" || exit 2

usage() {
  cat <<'END'
Usage: ./test.sh [--checks | --with-checks | --changed [BASE] | --all] [--help]

Installs missing Debian packages. Without options, or with --quick, it runs the tests:
  lint      the project's rules for the source tree
  unit      unit tests, short simulations, and a few bugs planted in the simulator
  cluster   tests with real daemons, several at a time

With --checks it runs the checks instead, which need three more builds:
  san       address and undefined-behaviour sanitizers on the code that handles data, and on
            the C and C++ APIs
  tsan      the thread sanitizer on a node and a client with several reactors each
  embed     a program in another Bazel workspace that uses this one
  gcc       the programs and libraries compiled by gcc; the tests use clang
  tidy      clang-tidy, ruff and mypy on new files and on changes since the latest release
  canary    the sanitizers, compiler warnings and linters must each report a planted defect

  --with-checks     the tests and the checks, as .ci/run does
  --changed [BASE]  lint, and the unit and cluster tests that depend on files changed since BASE
                    (default: main), committed or not. Tests beside the changed files run first;
                    the run ends after the first phase of tests that fails.
  --all             the tests and the checks, fully optimized by gcc; also the tests tagged slow,
                    long simulations, all of the simulator's planted bugs, more rounds, backups to
                    MinIO (skipped without micromamba), the benchmarks' build, sanitizers on all of
                    lib/, the thread sanitizer on all code that has threads, and:
    timed   limits on elapsed time, one test at a time; needs an otherwise idle machine
    fuzz    every fuzz test for a few seconds
    apart   every source file compiled by itself

Environment:
  RELEASED_PROGRAMS   a directory with programs of earlier releases, for the mixed-cluster and
                      upgrade tests (tests/released/README.md)
  STORPOOL_CACHE_GIB  the size of the build cache that your clones share (default: 20; 0: none)
  STORPOOL_SKIP_INSTALL=1  install no packages, on systems other than Debian 12 and 13

Prints each test's CPU and elapsed time, the end of each failed test's log, whatever was skipped
with the way to run it, and finally "N passed, N failed". Exit code: 0 if all passed, 1 if anything
failed or did not build, 2 if the tests could not be started.
END
}

tier=tests
base=main
case $#:${1:-} in
  0: | 1:--quick) ;;
  1:--checks | 1:--with-checks | 1:--all | 1:--changed) tier=${1#--} ;;
  2:--changed) tier=changed base=$2 ;;
  *:--help | *:-h) usage; exit 0 ;;
  *) usage >&2; exit 2 ;;
esac
if [[ $tier == changed ]] && ! git rev-parse --quiet --verify "$base^{commit}" >/dev/null; then
  echo "test.sh: '$base' is not a commit or branch; name one, as in --changed HEAD" >&2
  exit 2
fi

groups=(build volume test)
[[ $tier == tests || $tier == changed ]] || groups+=(tidy sanitize)
tools/install.sh "${groups[@]}" || exit 2
tools/wheels.sh || exit 2
tools/build_cache.py || exit 2

# Warnings are errors only with the GCC that CI uses.
mkdir -p .cache
{
  [[ $(gcc -dumpversion) =~ ^16(\.|$) ]] ||
    echo "build:strict --per_file_copt=.*,-tests/canary@-Wno-error"
} >.cache/compilers.bazelrc

scratch=$(mktemp -d)
stop() {
  [[ -z ${beside:-} ]] || kill -- "-$beside" 2>/dev/null
  rm -rf "$scratch"
  # In CI nobody needs the server any more; elsewhere it makes the next run start at once.
  [[ ${CI:-} != true ]] || bazel shutdown >/dev/null 2>&1
}
trap stop EXIT

flags=(--keep_going --test_output=summary --test_summary=none)
canary_flags=
if [[ ! -t 1 ]]; then
  flags+=(--curses=no --color=no --show_progress_rate_limit=5 --show_timestamps=false)
  canary_flags="--curses=no --color=no"
fi

passed=0
failed=0
summary=()

# add NAME PASSED FAILED SECONDS: counts the result of a phase.
add() {
  passed=$((passed + $2))
  failed=$((failed + $3))
  summary+=("$(printf '%-8s %5d passed %4d failed %6d s' "$1" "$2" "$3" "$4")")
}

# phase NAME ARGUMENT...: one run of bazel test; the arguments are its options and targets.
phase() {
  local name=$1 start=$SECONDS events="$scratch/$1.json" result status
  shift
  echo
  echo "=== $name: bazel test $*"
  bazel test "${flags[@]}" --build_event_json_file="$events" "$@"
  status=$?
  ((status != 8)) || exit 130  # interrupted
  result=$(tools/bazel_results.py "$events" 60)
  echo "$result"
  local good=0 bad=1
  if [[ ${result##*$'\n'} =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed$ ]]; then
    good=${BASH_REMATCH[1]} bad=${BASH_REMATCH[2]}
  fi
  if ((status != 0 && bad == 0)); then
    echo "FAILED $name: bazel exited with $status"
    bad=1
  fi
  add "$name" "$good" "$bad" $((SECONDS - start))
  ((bad == 0))
}

# checks NAME COMMAND...: one run of a program that prints a line "ok ..." or "FAIL ..." a check.
checks() {
  local start=$SECONDS
  echo
  echo "=== $1: ${*:2}"
  "${@:2}" 2>&1 | tee "$scratch/$1"
  count "$1" "${PIPESTATUS[0]}" $((SECONDS - start))
}

# count NAME STATUS SECONDS: what such a program has printed.
count() {
  local good bad
  good=$(grep -c '^ok ' "$scratch/$1")
  bad=$(grep -c '^FAIL ' "$scratch/$1")
  (($2 == 0 || bad > 0)) || bad=1
  add "$1" "$good" "$bad" "$3"
}

# begin NAME COMMAND...: the same, beside other phases, with what they leave of the processors.
# Linux shares these between sessions first, where it has autogroups, then by what is nice.
begin() {
  setsid bash -c 'echo 19 2>/dev/null >/proc/self/autogroup; exec nice -n 19 "$@"' "$@" \
    >"$scratch/$1" 2>&1 &
  beside=$!
}

# finish NAME: waits for it.
finish() {
  local start=$SECONDS status
  echo
  echo "=== $1, begun before"
  wait "$beside"
  status=$?
  beside=
  cat "$scratch/$1"
  count "$1" "$status" $((SECONDS - start))
}

# The folders of lib/ that lib/LAYERS marks as real-world: they alone have threads.
threaded_targets() {
  sed -n 's|^\([a-z_/]*\)\*:.*|\1|p' lib/LAYERS | while read -r folder; do
    [[ -e lib/$folder/BUILD.bazel ]] && echo "//lib/$folder/..."
  done
}

# Where bytes from the disk and the wire are read, where they are kept, and where callers pass
# pointers; --all takes more.
sanitized_always=(//lib/base/... //lib/block/... //lib/chain/... //lib/chunkstore/...
  //lib/client/... //lib/env/... //lib/frontends/... //lib/offline/... //lib/node/...
  //lib/wire/... //bindings/... -//lib/env/address/... -//lib/env/etcd/...)
# Not the tests of fakes, bookkeeping and facts about the host: each costs a second compilation.
sanitized_always+=(-//lib/env/memory/... -//lib/base:{latencies,random}_test
  -//lib/block:{memory_block_device,misbehaving_devices}_test
  -//lib/env/posix:{child_process,disk_place,drive_facts,file_log}_test
  -//lib/env/posix:{host,host_slot,io_choice,posix_clock}_test
  -//lib/frontends/kernel:names_test -//lib/frontends/kernel/linux:links_test
  -//lib/node:{disk_owners,metadata_session,notice_batcher,report_merger,throttle}_test)

# Processes that a test of this workspace has left behind; prints their ids.
leftovers() {
  local output pid exe
  output=$(bazel info output_base 2>/dev/null) || return
  for pid in /proc/[0-9]*; do
    exe=$(readlink "$pid/exe" 2>/dev/null) || continue
    if [[ $exe == "$output"/* ]] && grep -qsz '^TEST_TMPDIR=' "$pid/environ"; then
      echo "${pid#/proc/}"
    fi
  done
}

# A process that outlives its test holds ports and files, and makes the next run fail by chance.
check_leftovers() {
  local pid count=0
  for pid in $(leftovers); do
    echo "FAILED a test left process $pid behind: $(tr '\0' ' ' <"/proc/$pid/cmdline")"
    kill -KILL "$pid" 2>/dev/null
    count=$((count + 1))
  done
  ((count == 0)) || add leftover 0 "$count" 0
}

for pid in $(leftovers); do
  echo "Ending process $pid, left behind by an earlier run of the tests"
  kill -KILL "$pid" 2>/dev/null
done

plain=(--config=fast)
unit=(--test_tag_filters=-cluster,-slow --build_tag_filters=-cluster,-slow)
cluster=(--config=cluster --test_env=RELEASED_PROGRAMS)
san=(--config=san_fast --test_tag_filters=-nosan,-fuzz,-slow,-slow_san -- "${sanitized_always[@]}")
tsan=(--config=tsan_fast //tests/threads/...)
canaries=()
embed=()
tidy=(tools/tidy.py --unreleased)
if [[ $tier == all ]]; then
  flags+=(--test_env=STORPOOL_TEST_LONG=1)
  plain=(--config=strict)
  unit=(--test_tag_filters=-cluster --build_tag_filters=-cluster)
  cluster+=(--test_tag_filters=cluster)
  san=(--config=san --test_tag_filters=-nosan,-fuzz //lib/... //bindings/... //tests/sim/...)
  mapfile -t threaded < <(threaded_targets)
  tsan=(--config=tsan //tests/threads/... "${threaded[@]}")
  canaries=(--all)
  embed=(--whole)
  tidy=(tools/tidy.py)
fi

run_changed() {
  local name targets options=()
  tools/affected_tests.py "$base" >"$scratch/affected" || exit 2
  echo
  echo "Tests affected by the changes since $base: $(wc -l <"$scratch/affected")"
  for name in nearest unit cluster; do
    mapfile -t targets < <(sed -n "s/^$name //p" "$scratch/affected")
    [[ $name != cluster ]] || options=("${cluster[@]}")
    ((${#targets[@]} == 0)) || phase "$name" "${plain[@]}" "${options[@]}" "${targets[@]}" || return
  done
}

run_lint() { phase lint "${plain[@]}" //tests/lint/...; }

run_tests() {
  phase unit "${plain[@]}" "${unit[@]}" -- //... -//tests/lint/...
  phase cluster "${plain[@]}" "${cluster[@]}" //...
}

# compile WHAT ARGUMENT...: one run of bazel build, as a check.
compile() { bazel build "${flags[@]}" --symlink_prefix=/ "${@:2}" && echo "ok   $1"; }

begin_tidy() {
  # It needs the generated headers in .bazel/bin. Other phases report what fails to build.
  bazel build "${plain[@]}" --keep_going //proto/... //third_party/... &>/dev/null
  begin tidy "${tidy[@]}"
}

run_checks() {
  local options=(--symlink_prefix=/ --build_tests_only)
  phase san "${options[@]}" "${san[@]}"
  phase tsan "${options[@]}" --test_tag_filters=-nosan "${tsan[@]}"
  checks embed tests/workspace/build.sh "${embed[@]}"
  [[ $tier == all ]] || checks gcc compile "gcc compiles the programs" --config=gcc_fast //:install
  finish tidy
  CANARY_FLAGS=$canary_flags checks canary tests/canary/run.sh "${canaries[@]}"
}

run_release_checks() {
  phase timed "${plain[@]}" --config=timed //...
  checks apart compile "every file compiles by itself" "${plain[@]}" --config=apart //...
  phase fuzz --config=fuzz --build_tests_only --test_tag_filters=fuzz //lib/...
}

# What this run has left out, apart from the cases that the phases have listed.
list_skipped() {
  local suite
  [[ $tier != changed ]] || echo "SKIPPED tests that the changes do not affect: run ./test.sh"
  [[ $tier != checks ]] || echo "SKIPPED lint, unit, cluster: run ./test.sh"
  [[ $tier != tests && $tier != changed ]] ||
    echo "SKIPPED san, tsan, embed, gcc, tidy, canary: run ./test.sh --checks"
  if [[ $tier != all ]]; then
    bazel query 'attr(tags, "\bslow\b", tests(//...))' 2>/dev/null | sort |
      sed 's|.*|SKIPPED &: takes long; run ./test.sh --all|'
    echo "SKIPPED timed, fuzz, apart, more rounds, sanitizers on more tests: run ./test.sh --all"
  fi
  for suite in kernel csi kubernetes packages; do
    echo "SKIPPED tests/$suite in guests or fresh systems: see tests/$suite/README.md"
  done
  echo "SKIPPED the protocol models: run tests/model/check.sh"
}

case $tier in
  changed) run_lint; run_changed ;;
  tests) run_lint; run_tests ;;
  checks) begin_tidy; run_checks ;;
  with-checks) run_lint; begin_tidy; run_tests; run_checks ;;
  all) run_lint; begin_tidy; run_tests; run_checks; run_release_checks ;;
esac
check_leftovers

echo
list_skipped
echo
printf '%s\n' "${summary[@]}"
echo "$passed passed, $failed failed"
((failed == 0))
