#!/bin/bash
# Unpacks the upstream source of the version of a package that Debian would install.
# Usage: tools/debian_source.sh PACKAGE DIRECTORY
set -euo pipefail
package=$1 out=$(realpath -m "$2")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

# apt gets a list of sources and a cache of its own: the system's stay as they are.
apt-cache madison "$package" |
  awk 'NR == 1 { sub("/", " ", $6); print "deb-src", $5, $6 }' >sources.list
apt=(apt-get -qq -o "Dir::Etc::SourceList=$scratch/sources.list" -o "Dir::Cache=$scratch"
  -o Dir::Etc::SourceParts=/dev/null -o "Dir::State::Lists=$scratch/lists"
  -o APT::Sandbox::User=root)
mkdir -p lists/partial "$out"
"${apt[@]}" update
"${apt[@]}" source --download-only "$package"
tar -xf ./*.orig.tar.?z -C "$out" --strip-components=1
