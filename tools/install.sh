#!/bin/bash
# Installs the Debian packages of the named groups of tools/packages.txt that are missing.
# Usage: tools/install.sh GROUP...      Does nothing, within milliseconds, if nothing is missing.
# With STORPOOL_SKIP_INSTALL=1 it does nothing at all, for systems whose packages it does not know.
set -euo pipefail
[[ ${STORPOOL_SKIP_INSTALL:-} != 1 ]] || exit 0
here=$(dirname "$(realpath "$0")")

ID='' VERSION_ID='' PRETTY_NAME="this system"
[[ ! -r /etc/os-release ]] || . /etc/os-release
case $ID-$VERSION_ID in
  debian-12 | debian-13) release=$VERSION_ID ;;
  *) release= ;;
esac

wanted=()
for group in "$@"; do
  packages=$(sed -nE "s/^$group(@${release:-13})?: //p" "$here/packages.txt")
  [[ -n $packages ]] || { echo "install.sh: no group '$group' in tools/packages.txt" >&2; exit 2; }
  read -ra packages <<<"${packages//$'\n'/ }"
  wanted+=("${packages[@]}")
done

installed=$(dpkg-query -W -f '${db:Status-Status} ${Package}\n' "${wanted[@]}" 2>/dev/null || true)
missing=()
for package in "${wanted[@]}"; do
  grep -qx "installed $package" <<<"$installed" || missing+=("$package")
done
((${#missing[@]})) || exit 0

if [[ -z $release ]]; then
  cat >&2 <<END
Dependencies are installed automatically only on Debian 12 and 13, not on $PRETTY_NAME.
These Debian packages are needed and were not found under their names:

$(fold -sw 96 <<<"${missing[*]}" | sed 's/^/  /')

Install their equivalents and run the same command with STORPOOL_SKIP_INSTALL=1. Or build the
packages on Debian 12, for example in a container: they need only glibc 2.34 or later and OpenSSL 3.
See docs/operations/systems.md.
END
  exit 2
fi

as_root=()
if ((EUID != 0)); then
  if ! command -v sudo >/dev/null; then
    printf 'Missing packages, and neither root nor sudo to install them. As root, run:\n' >&2
    printf '  apt-get install -y --no-install-recommends %s\n' "${missing[*]}" >&2
    exit 2
  fi
  as_root=(sudo)
fi
apt=("${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300)
echo "Installing ${#missing[@]} packages: ${missing[*]}"
"${apt[@]}" -qq update

# Debian starts and enables a package's service when it installs the package. Tests start their own
# servers, so these services stay off. A package that was installed already is left alone.
services=()
for package in "${missing[@]}"; do
  case $package in
    etcd-server) services+=(etcd) ;;
    prometheus | smartmontools | tgt) services+=("$package") ;;
  esac
done
policy=/usr/sbin/policy-rc.d  # exit code 101 forbids a start: invoke-rc.d(8)
disable_services() {
  "${as_root[@]}" rm -f "$policy"
  [[ ! -e $policy.saved ]] || "${as_root[@]}" mv "$policy.saved" "$policy"
  for service in "${services[@]}"; do
    "${as_root[@]}" /usr/sbin/update-rc.d "$service" disable ||
      echo "install.sh: $service may start at boot; run 'systemctl disable $service'" >&2
  done
}
if ((${#services[@]})); then
  [[ ! -e $policy ]] || "${as_root[@]}" mv --no-clobber "$policy" "$policy.saved"
  trap disable_services EXIT
  printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee "$policy" >/dev/null
  "${as_root[@]}" chmod 755 "$policy"
fi
"${apt[@]}" install -y --no-install-recommends "${missing[@]}"
