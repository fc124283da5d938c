#!/bin/sh
# storpool_confget and storpool_confshow over files: sections, order, quoting, the environment.
set -u
confget=$(pwd)/$1
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
mkdir "$folder/c.d"
printf 'SP_A=1\nSP_B=it'"'"'s\n[h1]\nSP_OURID=7\n' > "$folder/c"
printf 'SP_A=2\n' > "$folder/c.d/x.conf"
failed=0

# expect CODE WANTED WORDS...
expect() {
  code=$1 wanted=$2
  shift 2
  said=$(env -i SP_B="$SP_B" "$confget" -f "$folder/c" "$@" 2>&1)
  got=$?
  if [ $got -ne "$code" ] || [ "$said" != "$wanted" ]; then
    echo "storpool_confget $*: $got, \"$said\"; not $code, \"$wanted\"" >&2
    failed=1
  fi
}
SP_B=env
expect 0 "SP_A=2
SP_B=env" -s none
expect 0 "SP_OURID=7" -s h1 SP_OURID
expect 1 "" -s none SP_OURID
SP_B="it's"
expect 0 "SP_B='it'\\''s'" -S SP_B
# As people type and save it.
SP_B=env
printf '\357\273\277SP_OURID=7\n' > "$folder/c.d/y.conf"
expect 0 "SP_OURID=7" -s none SP_OURID
printf 'export SP_OURID="7"  # the first\r[Host2]\rSP_OURID=8\r' > "$folder/c.d/y.conf"
expect 0 "SP_OURID=7" -s none SP_OURID
expect 0 "SP_OURID=8" -s host2.example.com SP_OURID
printf '\377\376S\0P\0_\0C\0=\0' > "$folder/c.d/y.conf"
printf '7\0' >> "$folder/c.d/y.conf"
expect 0 "SP_C=7" -s none SP_C
# What it quotes for a shell it reads again.
printf "SP_D=it's\n" > "$folder/d"
"$confget" -S -f "$folder/d" SP_D > "$folder/c.d/y.conf"
expect 0 "SP_D=it's" -s none SP_D
printf 'STORPOOL_METDATA=a:1\n' > "$folder/c.d/y.conf"
expect 0 "storpool_confget: $folder/c.d/y.conf: line 1: STORPOOL_METDATA is not a setting; did you \
mean STORPOOL_METADATA?
SP_A=2" -s none SP_A

printf 'nothing\n' > "$folder/c.d/y.conf"
bad="line 1 is not understood: KEY=VALUE, [HOST], or a # and a comment"
expect 2 "storpool_confget: $folder/c.d/y.conf: $bad"

# OpenNebula asks a host that has joined a cluster for the ids of other hosts.
printf 'SP_OURID=1\nSTORPOOL_HOST=front\n[kvm2]\nSP_OURID=2\n' > "$folder/c.d/y.conf"
expect 0 "SP_OURID=1" SP_OURID
expect 0 "SP_OURID=1" -s Front.example.com SP_OURID
expect 0 "SP_OURID=2" -s kvm2 SP_OURID
expect 0 "SP_A=2
SP_B=env" -s front2

ln -s "$confget" "$folder/storpool_confshow"
cat > "$folder/c.d/y.conf" <<'END'
SP_CLUSTER_ID=sofia.a
SP_CLUSTER_ID_OLD=sofia.b
SP_CLUSTER_NAME=$(touch ran) `touch ran`;it's  ~ * "\ $HOME
SP_HOME=~
touch${IFS}ran;X=1
END
# shellcheck disable=SC2016
name='$(touch ran) `touch ran`;it'\''s  ~ * "\ $HOME'
for command in "$confget -S" "$folder/storpool_confshow"; do
  (
    cd "$folder" || exit 1
    eval "$($command -f c 2>/dev/null)"
    [ ! -e ran ] && [ "$SP_CLUSTER_NAME" = "$name" ] && [ "$SP_HOME" = "~" ]
  ) || { echo "$command: a shell does not get the values as text" >&2; failed=1; }
done
confget=$folder/storpool_confshow
expect 1 "SP_CLUSTER_ID=sofia.a
SP_OURID=7" -s h1 -e SP_CLUSTER_ID SP_UNSET SP_OURID
expect 0 "SP_CLUSTER_ID=sofia.a
SP_CLUSTER_ID_OLD=sofia.b" CLUSTER_ID
expect 0 "$name" -ne SP_CLUSTER_NAME
"$confget" --help | grep -q '^Usage: storpool_confshow' || failed=1
"$confget" -S 2>/dev/null
[ $? -eq 2 ] || failed=1
exit $failed
