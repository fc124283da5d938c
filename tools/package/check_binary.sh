#!/bin/bash
# Fails unless a program or library runs on every supported system, judged by the libraries and
# symbol versions that it needs. A library must also export nothing but the C API.
# Usage: check_binary.sh FILE
set -euo pipefail
export LC_ALL=C
file=$1
headers=$(objdump --private-headers "$file")
status=0

# only ALLOWED COMPLAINT: reports each line of standard input that the pattern does not match.
only() {
  local line
  while read -r line; do
    [[ ! $line =~ ^($1)$ ]] || continue
    echo "$file $2 $line" >&2
    status=1
  done
}

only 'lib[cm].so.6|lib(gcc_s|z|blkid).so.1|lib(ssl|crypto).so.3|ld-linux.*' "needs the library" \
  < <(awk '$1 == "NEEDED" { print $2 }' <<<"$headers")

# The versions in RHEL 9, the oldest supported system.
while read -r version; do
  case $version in
    GLIBC_*) limit=GLIBC_2.34 ;;
    GCC_*) limit=GCC_11.0 ;;
    OPENSSL_*) limit=OPENSSL_3.0.0 ;;
    BLKID_*) limit=BLKID_2.37 ;;
    ZLIB_*) limit=ZLIB_1.2.9 ;;
    *) continue ;;  # its library was reported above
  esac
  if ! printf '%s\n' "$version" "$limit" | sort --version-sort --check=quiet; then
    echo "$file needs $version, newer than $limit, for:" \
      "$(nm --dynamic "$file" | sed -n "s/.* \(.*\)@$version$/\1/p" | xargs)" >&2
    status=1
  fi
done < <(awk '/^Version References/ { found = 1 } found && NF == 4 { print $4 }' <<<"$headers")

if [[ $headers == *SONAME* ]]; then
  exported=$(nm --dynamic --defined-only --format=just-symbols "$file")
  only '(sp_[a-z0-9_]+@@)?STORPOOL_[0-9]+' exports <<<"$exported"
  if [[ $exported != *sp_* ]]; then
    echo "$file does not export the C API" >&2
    status=1
  fi
fi
exit $status
