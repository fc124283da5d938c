#!/bin/bash
# Fetches packages that Debian lacks into a folder that is kept between runs, each list into one of
# its own: tools/requirements.txt, into the environment of tools/python.sh; those that tests/compat
# runs unchanged, as wheels; the modules of the Go programs; TypeScript; the source of Debian's fio,
# for its engine; and, if micromamba is installed, the MinIO server of tests/backup. The tests use
# no network.
# Usage: tools/wheels.sh      Does nothing, within milliseconds, if they are there.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
lists=$here/../tests/compat
folder=${STORPOOL_WHEELS:-/var/tmp/storpool-wheels}
python=$("$here/python.sh")

# fetch LIST FOLDER PIP...: what the list names, by a command of pip. FOLDER keeps a copy of the
# list. Wheels only, as nothing is to be compiled.
fetch() {
  if cmp -s "$1" "$2/packages.txt"; then return; fi
  mkdir -p "$2"
  (cd "$2" && "$python" -m pip --quiet "${@:3}" --only-binary :all: --requirement "$1")
  cp "$1" "$2/packages.txt"
}

go_sums=$here/../tests/integration/go_client/go.sum
if ! cmp -s "$go_sums" "$folder/go.sum"; then
  mkdir -p "$folder/go"
  (cd "${go_sums%/*}" && GOMODCACHE=$folder/go GOFLAGS=-modcacherw go mod download)
  cp "$go_sums" "$folder/go.sum"
fi
fetch "$here/requirements.txt" "$folder/python" install
fetch "$lists/packages.txt" "$folder" download
fetch "$lists/openstack_packages.txt" "$folder/openstack" download

typescript=typescript@7.1.2
if [[ ! -e $folder/npm/$typescript ]]; then
  npm install --silent --ignore-scripts --prefix "$folder/npm" "$typescript"
  touch "$folder/npm/$typescript"
fi

fetch_fio() {
  rm -rf "$folder/fio"
  "$here/debian_source.sh" fio "$folder/fio" && (cd "$folder/fio" && ./configure >/dev/null) &&
    return
  rm -rf "$folder/fio"
  return 1
}
[[ -e $folder/fio/config-host.h ]] || fetch_fio ||
  echo "wheels.sh: the source of fio was not fetched, so its engine will not be checked" >&2

minio=minio-server=2025.01.20.14.49.07
if [[ ! -e $folder/minio/$minio ]] && command -v micromamba >/dev/null; then
  rm -rf "$folder/minio"
  micromamba create --quiet --yes --prefix "$folder/minio" --override-channels \
    --channel conda-forge "$minio" >/dev/null && touch "$folder/minio/$minio" ||
    echo "wheels.sh: MinIO was not installed, so its tests will be skipped" >&2
fi
