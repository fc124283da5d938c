#!/bin/sh
# What the daemons say to their command lines before they serve: help, release, what is missing.
# Arguments: storpool_metadata, storpool_node, storpool_client, their release.
set -u
metadata=$(pwd)/$1 node=$(pwd)/$2 client=$(pwd)/$3 version=$4
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
unset SP_OURID STORPOOL_METADATA
failed=0

# expect CODE TEXT PROGRAM FLAGS...: TEXT stands in what is printed.
expect() {
  code=$1 text=$2
  shift 2
  said=$("$@" 2>&1)
  got=$?
  if [ $got -ne "$code" ]; then
    echo "$*: exit code $got, not $code: $said" >&2
    failed=1
  fi
  case $said in
    *"$text"*) ;;
    *) echo "$*: no \"$text\" in: $said" >&2 && failed=1 ;;
  esac
}

for program in "$metadata" "$node" "$client"; do
  expect 0 "  --log_level=VALUE" "$program" --help
  expect 0 "${program##*/} $version" "$program" --version
  expect 1 "nonsense" "$program" --nonsense
  expect 1 '"/dev/b" is not a flag' "$program" --log_level=info, /dev/b
done
expect 0 "access lock" "$metadata" --help
expect 1 "give --folder=FOLDER" "$metadata"
expect 1 "give --id, or SP_OURID in /etc/storpool.conf: 0..63" "$node"
expect 1 "give --id, or SP_OURID in /etc/storpool.conf: 1..4095" "$client"
expect 1 "give --cluster=FILE" "$node" --id=1
expect 1 "give --cluster=FILE" "$client" --id=1
expect 1 "give --cluster=FILE, or STORPOOL_NODE_CLUSTER in /etc/storpool.conf" \
  env SP_OURID=1 "$node"
expect 1 "--id=7000 is not in 0..63" env SP_OURID=1 STORPOOL_NODE_ID=7000 "$node"
expect 1 "there is no cluster file /none" \
  env STORPOOL_CLIENT_ID=1 STORPOOL_CLIENT_CLUSTER=/none "$client"
expect 1 "there is no cluster file /other" \
  env STORPOOL_CLIENT_ID=1 STORPOOL_CLIENT_CLUSTER=/none "$client" --cluster=/other
expect 1 "--log_level=loud must be" env STORPOOL_METADATA_LOG_LEVEL=loud "$metadata"

cat > "$folder/cluster" <<'END'
cluster 01234567-89ab-cdef-0123-456789abcdef
name home.one
secret 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
END
chmod 600 "$folder/cluster"
expect 1 '"/dev/b" is not a flag' "$node" --id=1 --cluster="$folder/cluster" --disks=/dev/a, /dev/b
expect 1 "must be at least 64 MiB" \
  env STORPOOL_NODE_DISK_MEMORY=32M "$node" --id=1 --cluster="$folder/cluster"
expect 1 "disk_memory: " "$node" --id=1 --cluster="$folder/cluster" --disk_memory=much
expect 1 "a node cannot listen at 0.0.0.0:7481" \
  "$node" --id=1 --cluster="$folder/cluster" --listen=0.0.0.0:7481

# A check refuses what a start refuses, and passes without disks, store or metadata.
export STORPOOL_CLUSTER="$folder/cluster" SP_OURID=1 STORPOOL_METADATA_FOLDER="$folder/none"
for program in "$metadata" "$node" "$client"; do
  expect 0 "are valid" "$program" --check
  expect 1 "a b" "$program" --check "--host=a b"
  expect 1 "--metrics: " "$program" --check --metrics=nowhere
  expect 2 "192.0.2.1:80 is not an address of" "$program" --check --metrics=https://192.0.2.1:80
done
for flag in --poll=often --encryption=often --authority=/often; do
  expect 1 often "$node" --check $flag
  expect 1 often "$client" --check $flag
done
expect 1 often "$node" --check --io=often
expect 1 often "$client" --check --devices=often
expect 1 /none "$client" --check --nbd_tls=/none
expect 1 /none "$metadata" --check --certificate=/none --key=/none
expect 1 /none "$metadata" --check --http_certificate=/none --http_key=/none
expect 1 /none "$metadata" --check --standby=/none
expect 0 "are valid" "$metadata" --check --floating_address=192.0.2.1/24 --http=192.0.2.1:81
[ "$(ls "$folder")" = cluster ] || { echo "a check has written in $folder" >&2 && failed=1; }
exit $failed
