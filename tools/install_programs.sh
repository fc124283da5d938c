#!/bin/bash
# Puts programs, units, manual pages, completion and the library where a system looks for them.
# tools/package/packages.sh makes packages of what this installs: here is the one list of files.
set -euo pipefail

usage() {
  cat <<'END'
Usage: bazel run //:install -- [--prefix=/usr/local] [--destdir=FOLDER] [--remove]

Installs storpoolctl (also as storpool), storpool_confget (also as storpool_confshow),
storpool_disk, the daemons storpool_metadata, storpool_node, storpool_client, storpool_bridge,
storpool_csi and storpool_pod, their manual pages, completion for bash and zsh, units for systemd,
manifests for Kubernetes, and share/storpool/storpool.conf, to be copied to /etc; libstorpool.so and
libstorpool_appliance.so with their C and C++ headers and files for CMake and pkg-config; and the
.proto files of the API.

  --prefix=FOLDER   below which bin/, sbin/, lib/, include/ and share/ lie
  --destdir=FOLDER  goes before all of that, for those who make packages
  --remove          removes what an installation with the same folders has put there
END
}

prefix=/usr/local
destdir=
remove=
for option in "$@"; do
  case $option in
    --prefix=/*) prefix=${option#*=} ;;
    --destdir=/*) destdir=${option#*=} ;;
    --remove) remove=1 ;;
    --help) usage; exit 0 ;;
    *)
      echo "install: \"$option\" is not understood; folders begin with a slash" >&2
      usage >&2
      exit 2
      ;;
  esac
done

to=$destdir$prefix

# file MODE FROM TO: one file of ours, below the prefix.
file() {
  if [[ -n $remove ]]; then
    rm -f "$to/$3"
  else
    install -D -m "$1" "$2" "$to/$3"
  fi
}

# naming_prefix FROM TO: the same for a text that says where the others lie.
naming_prefix() {
  file 644 "$1" "$2"
  [[ -n $remove ]] ||
    sed -i -e "s|^prefix=.*|prefix=$prefix|" -E -e "s|(=\"?)/usr/bin/|\1$prefix/bin/|" "$to/$2"
}

# also NAME LINK: another name in the same folder.
also() {
  if [[ -n $remove ]]; then
    rm -f "$to/$(dirname "$1")/$2"
  else
    ln -sf "$(basename "$1")" "$to/$(dirname "$1")/$2"
  fi
}

# also_in_sbin PROGRAM: a link to one in bin, unless the system has merged the two directories.
also_in_sbin() {
  if [[ -n $remove ]]; then
    rm -f "$to/sbin/$1"
  elif [[ ! $to/sbin -ef $to/bin ]]; then
    mkdir -p "$to/sbin"
    ln -sf "../bin/$1" "$to/sbin/$1"
  fi
}

file 755 cli/storpoolctl bin/storpoolctl
also bin/storpoolctl storpool
file 755 cli/storpool_confget bin/storpool_confget
also bin/storpool_confget storpool_confshow
# StorPool's plugins call these two by their paths in /usr/sbin.
also_in_sbin storpool_confget
also_in_sbin storpool_confshow
file 644 docs/man/storpool_confget.8 share/man/man8/storpool_confget.8
also share/man/man8/storpool_confget.8 storpool_confshow.8
file 755 cli/disk/storpool_disk bin/storpool_disk
file 644 docs/man/storpool_disk.8 share/man/man8/storpool_disk.8
units=lib/systemd/system
for daemon in metadata node client bridge; do
  file 755 "daemons/$daemon/storpool_$daemon" "bin/storpool_$daemon"
  file 644 "docs/man/storpool_$daemon.8" "share/man/man8/storpool_$daemon.8"
  naming_prefix "daemons/system/storpool_$daemon.service" "$units/storpool_$daemon.service"
done
for daemon in csi pod; do
  file 755 "daemons/$daemon/storpool_$daemon" "bin/storpool_$daemon"
  file 644 "docs/man/storpool_$daemon.8" "share/man/man8/storpool_$daemon.8"
done
for manifest in daemons/csi/{kubernetes/*.yaml,chart/*.*,chart/templates/*}; do
  file 644 "$manifest" "share/storpool/${manifest#daemons/csi/}"
done
naming_prefix daemons/system/storpool_node.service "$units/storpool_node@.service"
naming_prefix daemons/system/storpool_drives@.service "$units/storpool_drives@.service"
file 644 daemons/system/storpool_drives.socket "$units/storpool_drives.socket"
naming_prefix daemons/system/61-storpool-disks.rules lib/udev/rules.d/61-storpool-disks.rules
file 644 daemons/system/sysusers.conf lib/sysusers.d/storpool.conf
file 644 daemons/system/tmpfiles.conf lib/tmpfiles.d/storpool.conf
file 644 daemons/system/61-storpool.rules lib/udev/rules.d/61-storpool.rules
file 644 daemons/system/storpool.conf share/storpool/storpool.conf
file 644 daemons/monitoring/alerts.yml share/storpool/alerts.yml
file 644 daemons/monitoring/grafana.json share/storpool/grafana.json
file 644 docs/man/storpoolctl.8 share/man/man8/storpoolctl.8
also share/man/man8/storpoolctl.8 storpool.8
completions=share/bash-completion/completions
file 644 cli/completion/storpoolctl.bash "$completions/storpoolctl"
also "$completions/storpoolctl" storpool
file 644 cli/completion/_storpoolctl share/zsh/site-functions/_storpoolctl

for library in libstorpool libstorpool_appliance; do
  file 644 "bindings/c/$library.so.0" "lib/$library.so.0"
  also "lib/$library.so.0" "$library.so"
done
for header in bindings/c/storpool*.h bindings/cpp/storpool/*.h; do
  file 644 "$header" "include/${header#bindings/*/}"
done
for script in storpool-config{,-version}.cmake; do
  file 644 "tools/package/$script" "lib/cmake/storpool/$script"
done
naming_prefix tools/package/libstorpool_appliance.pc lib/pkgconfig/libstorpool_appliance.pc
naming_prefix bindings/c/libstorpool.pc lib/pkgconfig/libstorpool.pc
for proto in proto/storpool/v1/*.proto; do
  file 644 "$proto" "include/${proto#proto/}"
done

if [[ -n $remove ]]; then
  echo "removed from $to"
else
  echo "installed below $to: storpoolctl (also storpool), storpool_confget, storpool_confshow," \
    "storpool_disk, storpool_metadata, storpool_node, storpool_client, storpool_bridge," \
    "storpool_csi, storpool_pod, libstorpool"
fi
