#!/bin/bash
# Builds another workspace that fetches this tree from a git URL. Usage: build.sh [--whole]
# --whole starts the example appliance twice; without it, only a program of messages is compiled.
set -euo pipefail
root=$(realpath "$(dirname "$(realpath "$0")")/../..")

case ${1:-} in
  --whole) whole=1 ;;
  "") whole= ;;
  *)
    sed -n '2,3s/^# //p' "$0" >&2
    exit 2
    ;;
esac

# A server of its own, which ends with the script.
scratch=$(mktemp -d)
base=$scratch/output
cp -r "$root/tests/workspace" "$scratch/workspace"
cd "$scratch/workspace"
trap 'bazel --output_base="$base" shutdown; chmod -R u+w "$scratch"; rm -rf "$scratch"' EXIT
run() { bazel --output_base="$base" "$@" --curses=no --color=no --show_progress_rate_limit=60; }

# The tree as it is now, with uncommitted changes, becomes the only commit of a repository.
origin() {
  GIT_CONFIG_GLOBAL=/dev/null git -C "$root" --git-dir="$scratch/origin.git" --work-tree="$root" \
    -c user.name=test -c user.email=test@example.com "$@"
}
git init --quiet --bare "$scratch/origin.git"
origin add --all
origin commit --quiet --message="The tree under test"
sed -i "s|\"COMMIT\"|\"$(origin rev-parse HEAD)\"|; s|\"URL\"|\"file://$scratch/origin.git\"|" \
  WORKSPACE
# Files have other paths here than in the tree's own build, so the cache helps from the second run.
echo "try-import $root/.cache/bazelrc" >>.bazelrc

build() {
  if [[ -n $whole ]]; then
    run build //:appliance &&
      TEST_TMPDIR=$scratch "$root/docs/examples/appliance_test.sh" bazel-bin/appliance
  else
    run build --nobuild //... && run run //:messages
  fi
}
if build; then
  echo "ok   a workspace that uses this one"
else
  echo "FAIL a workspace that uses this one"
  exit 1
fi
