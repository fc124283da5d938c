#!/bin/bash
# Runs the tests of libstorpool; ./test.sh --help says more.
set -uo pipefail
[[ -z ${RELEASED_PROGRAMS:-} ]] || RELEASED_PROGRAMS=$(realpath -e "$RELEASED_PROGRAMS") || exit 2
cd "$(dirname "$(realpath "$0")")" || exit 2

usage() {
  cat <<'END'
Usage: ./test.sh [--changed [BASE] | --quick | --all] [--help]

Installs missing Debian packages and runs the tests. Without options it runs these phases:
  lint      the project's rules for the source tree
  unit      unit tests, short simulations, and a few bugs planted in the simulator
  cluster   tests with real daemons, several at a time
  tidy      clang-tidy, ruff and mypy on new files and on changes since the latest release
  embed     a program in another Bazel workspace that uses this one
  san       address and undefined-behaviour sanitizers on the code that handles data
  tsan      the thread sanitizer on a node and a client with several reactors each
  canary    the sanitizers, compiler warnings and linters must each report a planted defect

The sanitizers need two more builds. To end within an hour, the script skips them if the phases
before took over 30 minutes, as a first build on two cores does. The next run then includes them.

  --changed [BASE]  lint, and the unit and cluster tests that depend on files changed since BASE
                    (default: main), committed or not. Tests beside the changed files run first;
                    the run ends after the first phase of tests that fails.
  --quick           lint, unit and cluster only
  --all             fully optimized; also the tests tagged slow, long simulations, all of the
                    simulator's planted bugs, more rounds, backups to MinIO (skipped without
                    micromamba), the benchmarks' build, sanitizers on all of lib/, the thread
                    sanitizer on all code that has threads, and:
    timed   limits on elapsed time, one test at a time; needs an otherwise idle machine
    fuzz    every fuzz test for a few seconds
    apart   every source file compiled by itself

Environment:
  RELEASED_PROGRAMS   a directory with programs of earlier releases, for the mixed-cluster and
                      upgrade tests (tests/released/README.md)
  STORPOOL_CACHE_GIB  the size of the build cache that your clones share (default: 20; 0: none)
  STORPOOL_SKIP_INSTALL=1  install no packages, on systems other than Debian 12 and 13

Prints the end of each failed test's log, each skipped test with the reason, and finally
"N passed, N failed". Exit code: 0 if all passed, 1 if anything failed or did not build, 2 if the
tests could not be started.
END
}

tier=default
base=main
case $#:${1:-} in
  0:) ;;
  1:--quick | 1:--all | 1:--changed) tier=${1#--} ;;
  2:--changed) tier=changed base=$2 ;;
  *:--help | *:-h) usage; exit 0 ;;
  *) usage >&2; exit 2 ;;
esac
if [[ $tier == changed ]] && ! git rev-parse --quiet --verify "$base^{commit}" >/dev/null; then
  echo "test.sh: '$base' is not a commit or branch; name one, as in --changed HEAD" >&2
  exit 2
fi

groups=(build volume test)
[[ $tier == quick || $tier == changed ]] || groups+=(tidy)
tools/install.sh "${groups[@]}" || exit 2
tools/wheels.sh || echo "test.sh: without these packages tests/compat and tidy fail" >&2
tools/build_cache.py || exit 2

# Warnings are errors only with the compilers of Debian 12, which CI uses.
describe_compilers() {
  local clang
  mkdir -p .cache
  {
    clang=$(command -v clang-16 || command -v clang-19 || command -v clang) &&
      echo "build:llvm --repo_env=CC=$clang"
    [[ $(gcc -dumpversion) == 12 ]] ||
      echo "build:strict --per_file_copt=.*,-tests/canary@-Wno-error"
  } >.cache/compilers.bazelrc
}
describe_compilers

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

# Where bytes from the disk and the wire are read, and where they are kept; --all takes more.
sanitized_always=(//lib/base/... //lib/block/... //lib/chain/... //lib/chunkstore/...
  //lib/client/... //lib/env/... //lib/frontends/... //lib/offline/... //lib/node/...
  //lib/wire/... -//lib/env/address/... -//lib/env/etcd/...)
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

gcc=(--config=fast)
unit=(--test_tag_filters=-cluster,-slow --build_tag_filters=-cluster,-slow)
cluster=(--config=cluster --test_env=RELEASED_PROGRAMS)
sanitized=("${sanitized_always[@]}")
unsanitized=-nosan,-fuzz,-slow,-slow_san
tsan=(--config=tsan_fast //tests/threads/...)
canaries=()
embed=()
tidy=(tools/tidy.py --unreleased)
if [[ $tier == all ]]; then
  flags+=(--test_env=STORPOOL_TEST_LONG=1)
  gcc=(--config=strict)
  unit=(--test_tag_filters=-cluster --build_tag_filters=-cluster)
  cluster+=(--test_tag_filters=cluster)
  sanitized=(//lib/... //tests/sim/...)
  unsanitized=-nosan,-fuzz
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
    ((${#targets[@]} == 0)) || phase "$name" "${gcc[@]}" "${options[@]}" "${targets[@]}" || return
  done
}

run_unit() { phase unit "${gcc[@]}" "${unit[@]}" -- //... -//tests/lint/...; }
run_cluster() { phase cluster "${gcc[@]}" "${cluster[@]}" //...; }

compile_apart() {
  bazel build "${flags[@]}" "${gcc[@]}" --config=apart //... &&
    echo "ok   every file compiles by itself"
}

run_sanitizers() {
  local options=(--symlink_prefix=/ --build_tests_only)
  tools/install.sh sanitize || exit 2
  describe_compilers
  phase san "${options[@]}" --config=san --test_tag_filters="$unsanitized" -- "${sanitized[@]}"
  phase tsan "${options[@]}" --test_tag_filters=-nosan "${tsan[@]}"
}

run_full() {
  # tidy needs the generated headers in .bazel/bin. The next phase reports what fails to build.
  bazel build "${gcc[@]}" --keep_going //proto/... //third_party/... &>/dev/null
  begin tidy "${tidy[@]}"
  run_unit
  run_cluster
  checks embed tests/workspace/build.sh "${embed[@]}"
  finish tidy  # before .bazel/bin points to another compiler's output
  if [[ $tier == all ]]; then
    run_sanitizers
    phase timed "${gcc[@]}" --config=timed //...
    checks apart compile_apart
    phase fuzz --config=fuzz --build_tests_only --test_tag_filters=fuzz //lib/...
  elif ((SECONDS <= 30 * 60)); then
    run_sanitizers
    canaries=(--sanitizers)
  else
    summary+=("SKIPPED san, tsan: $((SECONDS / 60)) minutes have passed; run ./test.sh again")
  fi
  CANARY_FLAGS=$canary_flags checks canary tests/canary/run.sh "${canaries[@]}"
}

phase lint "${gcc[@]}" //tests/lint/...
case $tier in
  changed) run_changed ;;
  quick) run_unit; run_cluster ;;
  *) run_full ;;
esac
check_leftovers

echo
printf '%s\n' "${summary[@]}"
echo "$passed passed, $failed failed"
((failed == 0))
