#!/bin/bash
# Fetches and builds the programs of the Kubernetes tests into a directory that is kept between
# runs, and prints its path. Nothing is installed. Takes milliseconds if they are there.
#   programs/bin   Kubernetes and Helm, from conda-forge
#   runtime        containerd, runc and the CNI plugins, unpacked from Debian's packages
#   sidecars       the programs that sidecars/go.mod names, and the snapshot CRDs
set -euo pipefail
here=$(dirname "$(realpath "$0")")
cache=${STORPOOL_KUBERNETES:-/var/tmp/storpool-kubernetes}
conda=(kubernetes-server=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=4.2.0)
debian=(containerd runc containernetworking-plugins)

need() {
  command -v "$1" >/dev/null || { echo "programs.sh: $1 is missing: $2" >&2 && exit 1; }
}

programs() {
  need micromamba "see https://mamba.readthedocs.io"
  micromamba create --quiet --yes --prefix "$cache/programs" --override-channels \
    --channel conda-forge "${conda[@]}"
}

runtime() {
  mkdir "$cache/runtime" && cd "$cache/runtime"
  apt-get -qq -o APT::Sandbox::User=root download "${debian[@]}"
  for package in *.deb; do dpkg-deb --extract "$package" . && rm "$package"; done
}

# Without optimization, which shortens the build.
sidecars() {
  need go "install Go 1.27 or later"
  export GOMODCACHE=$cache/go/modules GOCACHE=$cache/go/build CGO_ENABLED=0
  export GOFLAGS="-modcacherw -buildvcs=false"
  cd "$here/sidecars"
  go build -gcflags='all=-N -l' -ldflags='-s -w' -trimpath -o "$cache/sidecars/" tool
  client=$(go list -m -f '{{.Dir}}' github.com/kubernetes-csi/external-snapshotter/client/v8)
  install -D -m 644 -t "$cache/sidecars/crds" "$client"/config/crd/snapshot.*.yaml
}

# refresh PART VERSION: runs the function PART unless its directory has that version.
refresh() {
  if [[ -e $cache/$1/version && $(<"$cache/$1/version") == "$2" ]]; then return; fi
  echo "Preparing $cache/$1"
  rm -rf "${cache:?}/$1"
  ("$1")
  echo "$2" >"$cache/$1/version"
}

mkdir -p "$cache"
{
  flock 9
  refresh programs "${conda[*]}"
  refresh runtime "${debian[*]}"
  sources=$(cat "$here"/sidecars/{go.mod,registrar/main.go} | sha256sum)
  refresh sidecars "$sources"
  # guest.sh downloads its kernel on first use, which it cannot do in the tests' network namespace.
  compgen -G "${GUEST_CACHE:-/var/tmp/storpool-guest}/linux-image-6.12*-amd64" >/dev/null ||
    "$here/../kernel/guest.sh" true
} 9>"$cache/lock" >&2
echo "$cache"
