#!/bin/bash
# Boots a kernel of Debian in qemu, with a small system in memory, runs one command there, prints
# what it printed, and ends with its status; 125: the guest itself has failed.
set -euo pipefail

usage() {
  cat <<'TEXT'
Usage: guest.sh [OPTION]... COMMAND

  -k PACKAGE   kernel, a pattern for apt; unless given, the newest 6.12 of bookworm-backports
  -l "A B"     modules to load; those that they need come along
  -f FROM[:TO] puts a file into the guest; programs bring their libraries
  -a "..."     further arguments of qemu
  -c "..."     further words for the kernel
  -m MIB       memory, 512 unless given
  -t SECONDS   time limit, 120 unless given
  -v           shows the guest's console
TEXT
}

package='linux-image-6.12*-cloud-amd64' modules='' files=() qemu=''
words='' memory=512 limit=120 console=
while getopts 'k:l:f:a:c:m:t:v' option; do
  case $option in
    k) package=$OPTARG ;;
    l) modules=$OPTARG ;;
    f) files+=("$OPTARG") ;;
    a) qemu=$OPTARG ;;
    c) words=$OPTARG ;;
    m) memory=$OPTARG ;;
    t) limit=$OPTARG ;;
    v) console=file:/dev/stderr ;;
    *) usage >&2 && exit 125 ;;
  esac
done
shift $((OPTIND - 1))
(($# == 1)) || { usage >&2 && exit 125; }

PATH=$PATH:/usr/sbin:/sbin # modprobe and depmod
cache=${GUEST_CACHE:-/var/tmp/storpool-guest}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
fail() {
  echo "guest.sh: $*" >&2
  exit 125
}
for program in qemu-system-x86_64 busybox modprobe cpio; do
  command -v "$program" >/dev/null || fail "$program is missing: tools/install.sh guest"
done

# The kernel is unpacked from its package into the cache, with a list of sources of its own: nothing
# is installed here.
unpack_kernel() {
  local apt=$cache/apt mirror name
  mkdir -p "$apt"/{lists,archives}/partial "$apt/sources"
  mirror=$(awk '/^URIs:/ { print $2; exit }' /etc/apt/sources.list.d/debian.sources)
  cat >"$apt/sources/guest.sources" <<TEXT
Types: deb
URIs: $mirror
Suites: bookworm bookworm-backports
Components: main
Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg
TEXT
  local options=(-o Dir::Etc::SourceList=/dev/null -o Dir::Etc::SourceParts="$apt/sources"
    -o Dir::State::Lists="$apt/lists" -o Dir::Cache="$apt" -o APT::Sandbox::User=root)
  apt-get "${options[@]}" -qq update >&2 || return 1
  name=$(apt-cache "${options[@]}" pkgnames linux-image- | grep -Ex -- "${package//\*/[^ ]*}" |
    grep -vE 'dbg|unsigned|-rt-' | sort -V | tail -1)
  [[ -n $name ]] || return 1
  (cd "$apt" && apt-get "${options[@]}" -qq download "$name" >&2) || return 1
  rm -rf "$kernel.new" && mkdir "$kernel.new" &&
    dpkg-deb -x "$apt/$name"_*.deb "$kernel.new" && rm "$apt/$name"_*.deb &&
    depmod -b "$kernel.new" "$(basename "$kernel.new"/lib/modules/*)" && mv "$kernel.new" "$kernel"
}
kernel=$cache/$(tr -c 'A-Za-z0-9.\n-' _ <<<"$package")
mkdir -p "$cache"
exec 9>"$cache/lock"
flock 9
[[ -d $kernel ]] || unpack_kernel || fail "no kernel is called $package"
exec 9>&-
release=$(basename "$kernel"/lib/modules/*)

# put FROM TO: a file, and the libraries that it needs.
root=$work/root
put() {
  local library
  mkdir -p "$root$(dirname "$2")"
  cp -L "$1" "$root$2"
  for library in $(ldd "$1" 2>/dev/null | grep -oE '/[^ ]+'); do
    mkdir -p "$root$(dirname "$library")"
    [[ -e $root$library ]] || cp -L "$library" "$root$library"
  done
}
mkdir -p "$root"/{bin,sbin,etc,proc,sys,dev,tmp,run,mnt,modules,lib,lib64}
cp "$(command -v busybox)" "$root/bin/busybox"
count=0
for module in virtio_pci virtio_console virtio_blk virtio_net ext4 $modules; do
  list=$(modprobe -d "$kernel" -S "$release" --show-depends "$module") ||
    fail "$release has no module $module"
  while read -r what path _; do
    name=$(basename "${path%.xz}")
    [[ $what == insmod ]] && ! compgen -G "$root/modules/*-$name" >/dev/null || continue
    count=$((count + 1))
    to=$root/modules/$(printf %03d "$count")-$name
    if [[ $path == *.xz ]]; then xz -dc "$path" >"$to"; else cp "$path" "$to"; fi
  done <<<"$list"
done
for file in ${files[@]+"${files[@]}"}; do
  put "${file%%:*}" "${file#*:}"
done
printf '%s\n' "$1" >"$root/command"
cat >"$root/init" <<'INIT'
#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/bin:/sbin:/usr/bin:/usr/sbin HOME=/tmp
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev 2>/dev/null
mount -t tmpfs tmp /tmp
for module in /modules/*; do insmod "$module" || echo "insmod $module failed"; done
ip link set lo up
for port in /sys/class/virtio-ports/*; do ln -s "/dev/${port##*/}" "/run/$(cat "$port/name")"; done
echo "the command begins"
sh /command >/run/out 2>&1 </dev/null
echo $? >/run/status
sync
poweroff -f
INIT
chmod +x "$root/init"
(cd "$root" && find . | cpio -o -H newc --quiet | gzip -1) >"$work/initrd"

# Emulated: what runs is Debian's kernel also where the machine is a guest itself. -cx16, for that
# kernel crashes now and then where qemu 7.2 emulates cmpxchg16b.
: >"$work/status"
mkfifo "$work/out"
exec 8<>"$work/out"
cat <"$work/out" 8>&- &
reader=$!
boot() {
  # shellcheck disable=SC2086  # what is in $qemu are several arguments
  timeout -k 5 "$limit" qemu-system-x86_64 -M q35 -accel tcg,thread=multi -cpu max,-cx16 -smp 2 \
    -m "$memory" -nodefaults -no-user-config -display none -no-reboot \
    -serial "${console:-file:$work/console}" -kernel "$kernel/boot/vmlinuz-$release" \
    -initrd "$work/initrd" -append "console=ttyS0 quiet panic=-1 edd=off $words" \
    -device virtio-serial-pci \
    -chardev file,id=out,path="$work/out" -device virtserialport,chardev=out,name=out \
    -chardev file,id=status,path="$work/status" -device virtserialport,chardev=status,name=status \
    $qemu </dev/null >&2 8>&- || true
}
# With two emulated processors a kernel now and then dies of its own int3 while it patches its code.
died_at_boot() {
  grep -qs 'Oops: int3' "$work/console" && ! grep -q 'the command begins' "$work/console"
}
boot
if died_at_boot; then
  echo "guest.sh: the kernel died before the command began; it is booted once more" >&2
  boot
fi
exec 8>&-
wait "$reader"
status=$(<"$work/status")
[[ -n $status ]] || {
  tail -20 "$work/console" >&2 2>/dev/null || true
  fail "qemu has failed, or the guest has not ended by itself within $limit s"
}
exit "$status"
