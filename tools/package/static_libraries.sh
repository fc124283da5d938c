#!/bin/bash
# Builds position-independent static libraries from Debian's source packages, for the dependencies
# whose archives in Debian are missing or cannot be linked into a shared library.
# Usage: static_libraries.sh      Prints the directories that hold the archives, one a line.
#
# Our objects are compiled against the installed headers, so each library is built from the source
# of exactly the installed version. Results are kept, by version and build options, in
# libstorpool/static below $XDG_CACHE_HOME (default: ~/.cache).
set -euo pipefail
cache=${XDG_CACHE_HOME:-$HOME/.cache}/libstorpool/static
mkdir -p "$cache"
work=$(mktemp -d "$cache/work.XXXXXX")
trap 'rm -rf "$work"' EXIT
# Debian's sources, by the compiler that they were patched for.
export CC=/usr/bin/gcc CXX=/usr/bin/g++
flags="-fPIC -fno-semantic-interposition -ffunction-sections -fdata-sections -w"
flags+=" -fstack-protector-strong -D_FORTIFY_SOURCE=2"

# apt-get with the source lists of this machine's Debian mirrors, leaving its own state alone.
apt_sources() {
  apt-get -qq -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- \
    -o Dir::State::Lists="$work/lists" -o Dir::Cache="$work" -o APT::Sandbox::User="$(id -un)" "$@"
}

# fetch SOURCE=VERSION: unpacks a source package into the current directory.
fetch() {
  if [[ ! -e $work/sources.list ]]; then
    mkdir -p "$work/lists/partial"
    apt-get indextargets --format 'deb-src $(REPO_URI) $(RELEASE) main' 'Origin: Debian' |
      sort -u >"$work/sources.list"
    apt_sources update
  fi
  apt_sources source --only-source "$1"
}

# with_cmake TARGET COMPILER_FLAGS OPTION...
with_cmake() {
  CXXFLAGS="$flags -ffile-prefix-map=$PWD=. $2" cmake -G Ninja -B out -DCMAKE_BUILD_TYPE=None \
    -DCMAKE_POLICY_VERSION_MINIMUM=3.5 -DCMAKE_CXX_STANDARD=17 -DBUILD_SHARED_LIBS=OFF "${@:3}" &&
    cmake --build out --parallel "$(nproc)" --target "$1"
}

# library PACKAGE COMMAND...: runs the command in the source of an installed package.
library() {
  local package=$1 source result
  shift
  source=$(dpkg-query --show --showformat '${source:Package}=${source:Version}' "$package")
  result=$cache/${source%=*}-$(sha256sum <<<"$source $flags $*" | cut -c-16)
  if [[ ! -d $result ]]; then
    echo "Building $source (once; kept in $cache)" >&2
    mkdir "$work/$package" "$work/archives"
    cd "$work/$package"
    if ! fetch "$source" >&2; then
      echo "Cannot download the source of $source. Debian keeps only current versions;" \
        "run 'apt-get update && apt-get install $package && bazel clean' and try again." >&2
      exit 1
    fi
    cd ./*/
    if ! "$@" >"$result.log" 2>&1; then
      tail -n 30 "$result.log" >&2
      echo "Cannot build $source; the whole log is $result.log" >&2
      exit 1
    fi
    find . -name 'lib*.a' -exec cp -t "$work/archives" {} +
    mv -T "$work/archives" "$result"
    rm "$result.log"
  fi
  echo "$result"
}

unity=(-DCMAKE_UNITY_BUILD=ON -DCMAKE_UNITY_BUILD_BATCH_SIZE=90)
library libabsl-dev with_cmake all "-O2 -DNDEBUG"
# Its tables are made by a script that needs a module of Debian's Python.
PATH=/usr/bin:$PATH library libre2-dev make obj/libre2.a REBUILD_TABLES=1 CXXFLAGS="$flags -O1"
library prometheus-cpp-dev with_cmake core "-O2 -DNDEBUG" "${unity[@]}" \
  -DENABLE_{PULL,PUSH,COMPRESSION,TESTING}=OFF -DUSE_THIRDPARTY_LIBRARIES=OFF
library libisal-dev make -f Makefile.unx lib units=crc lib_name=bin/libisal.a DEBUG= \
  CC="$CC $flags"
# -O1 compiles much sooner. These two are off the data path, and only the libraries use them.
library librocksdb-dev with_cmake rocksdb "-O1 -DNDEBUG" "${unity[@]}" -DPORTABLE=ON -DUSE_RTTI=ON \
  -DWITH_SNAPPY=ON -DROCKSDB_BUILD_SHARED=OFF -DFAIL_ON_WARNINGS=OFF \
  -DWITH_{GFLAGS,LIBURING,TESTS,TOOLS,CORE_TOOLS,BENCHMARK_TOOLS,TRACE_TOOLS}=OFF
# Without NDEBUG, like the code that includes its headers: it decides which functions are inline.
library libprotobuf-dev with_cmake libprotobuf -O1 -Dprotobuf_BUILD_TESTS=OFF
