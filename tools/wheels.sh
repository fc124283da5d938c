#!/bin/bash
# Fetches packages that Debian lacks into a folder that is kept between runs, each list into one of
# its own: ruff, ready to run, for tools/tidy.py; those that tests/compat runs unchanged, as wheels;
# the modules of the Go program of tests/integration; the source of Debian's fio, for its engine;
# and, if micromamba is installed, the MinIO server of tests/backup. The tests use no network.
# Usage: tools/wheels.sh      Does nothing, within milliseconds, if they are there.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
lists=$here/../tests/compat
folder=${STORPOOL_WHEELS:-/var/tmp/storpool-wheels}

# fetch LIST FOLDER PIP...: what the list names, by a command of pip that ends with its option for
# the folder; wheels only, as nothing is to be compiled.
fetch() {
  if cmp -s "$1" "$2/packages.txt"; then return; fi
  mkdir -p "$2"
  /usr/bin/python3 -m pip --quiet "${@:3}" "$2" --only-binary :all: --requirement "$1"
  cp "$1" "$2/packages.txt"
}

go_sums=$here/../tests/integration/go_client/go.sum
if ! cmp -s "$go_sums" "$folder/go.sum"; then
  mkdir -p "$folder/go"
  (cd "${go_sums%/*}" && GOMODCACHE=$folder/go GOFLAGS=-modcacherw /usr/bin/go mod download)
  cp "$go_sums" "$folder/go.sum"
fi
fetch "$here/linters.txt" "$folder/linters" install --upgrade --root-user-action ignore --target
fetch "$lists/packages.txt" "$folder" download --dest
fetch "$lists/openstack_packages.txt" "$folder/openstack" download --dest

# apt gets a list of sources and a cache of its own: the system's stay as they are.
fetch_fio() (
  scratch=$(mktemp -d) && trap 'rm -rf "$scratch"' EXIT && cd "$scratch" || exit
  apt-cache madison fio |
    awk 'NR == 1 { sub("/", " ", $6); print "deb-src", $5, $6 }' >sources.list
  apt=(apt-get -qq -o "Dir::Etc::SourceList=$scratch/sources.list" -o "Dir::Cache=$scratch"
    -o Dir::Etc::SourceParts=/dev/null -o "Dir::State::Lists=$scratch/lists"
    -o APT::Sandbox::User=root)
  mkdir -p lists/partial fio && "${apt[@]}" update && "${apt[@]}" source --download-only fio &&
    tar -xf fio_*.orig.tar.?z -C fio --strip-components=1 && (cd fio && ./configure >/dev/null) &&
    rm -rf "$folder/fio" && mv fio "$folder/fio"
)
[[ -e $folder/fio/config-host.h ]] || fetch_fio ||
  echo "wheels.sh: the source of fio was not fetched, so its engine will not be checked" >&2

minio=minio-server=2025.01.20.14.49.07
if [[ ! -e $folder/minio/$minio ]] && command -v micromamba >/dev/null; then
  rm -rf "$folder/minio"
  micromamba create --quiet --yes --prefix "$folder/minio" --override-channels \
    --channel conda-forge "$minio" >/dev/null && touch "$folder/minio/$minio" ||
    echo "wheels.sh: MinIO was not installed, so its tests will be skipped" >&2
fi
