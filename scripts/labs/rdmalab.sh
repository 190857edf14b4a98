#!/usr/bin/env bash
# Emulates hosts with RDMA on a machine that has none: boots Debian's kernel in QEMU, without a network card, and gives
# each host in that guest a Soft-RoCE device. The guest sees this machine's files, and can write to the current folder
# only. The lab shows what is right or wrong, and nothing about speed. It needs no root.
#
#   scripts/labs/rdmalab.sh [-n HOSTS] [-r RAILS] [-t SECONDS] COMMAND
#     run -- CMD…          one rank per host: RANK, WORLD_SIZE, MASTER_ADDR, MASTER_PORT set; waits for all and
#                          returns the exit code of the first that failed
#     openmpi -- CMD…      the same under mpirun.openmpi, with pml ucx
#     script -- CMD…       one process outside the hosts, which has these commands, too:
#       lab run [H…] -- CMD…        one rank on each of these hosts, as in 1 1 2 [all hosts]
#       lab openmpi -- CMD…         as above
#       lab on H -- CMD…            the calling process becomes CMD on host H, of 1 … HOSTS
#       lab port H up|down [RAIL]   the state of the RDMA port; TCP goes on
#       lab cable H cut|mend [RAIL] the port stays ACTIVE, but its packets are lost; TCP goes on
#       lab devices H all|sysfs|none  the usual; devices in /sys but not in /dev, as in a container; no devices
#       lab counters                for each port the packets that it has sent, and its host's bytes by RoCE and by TCP
#   Host H is hH. On rail R it has the port rxeH_R:1, and the IP device ethH_R at 10.77.R.H.
#   HOSTS [2] is 1 to 8, RAILS [1] 1 to 4. The guest is ended after SECONDS [1800].
#   PATH, LD_LIBRARY_PATH, PYTHON*, GOSSAMER_*, UCX_*, OMPI_* and OMP_* are passed on.
#   Exit code 77: this machine cannot do it. 125: the guest has crashed or has run out of time.
set -euo pipefail

hosts=2 rails=1 seconds=1800
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
modules=(virtio_pci 9pnet_virtio 9p virtio_console veth bridge crc32_generic ib_uverbs rdma_ucm rdma_rxe)
PATH=$PATH:/usr/sbin:/sbin

die() { echo "rdmalab: $1" >&2; exit "${2:-2}"; }
usage() { sed -n '2,/^set/{/^set/d;s/^# \{0,1\}//p}' "$0"; }
misuse() { usage >&2; exit 2; }

require_tools() {
  local missing=() tool
  for tool in qemu-system-x86_64 cpio modprobe xz ip rdma nsenter apt-get; do
    command -v $tool >/dev/null || missing+=("$tool")
  done
  [ ${#missing[@]} -eq 0 ] || die "needs ${missing[*]}; scripts/install_deps.sh installs them on Debian" 77
  [ "$(uname -m)" = x86_64 ] || die "the guest runs this machine's programs, which must be for x86-64" 77
}

# unpack_kernel FOLDER: fills it with the kernel, busybox, and the modules in the order of loading. Installing these
# packages would change how this machine boots.
unpack_kernel() (
  local package release module number=100
  mkdir -p "$work/debs" "$1/modules"
  cd "$work/debs"
  echo "rdmalab: downloading Debian's kernel (70 MB) into $1" >&2
  [ "$(id -u)" != 0 ] || apt-get -qq update
  package=$(apt-cache depends linux-image-amd64 | awk '$1 == "Depends:" && $2 ~ /^linux-image-/ {print $2}')
  apt-get -qq -o APT::Sandbox::User="$(id -un)" download "${package:-linux-image-amd64}" busybox-static ||
    die "cannot download Debian's kernel; as root, run apt-get update"
  for package in *.deb; do dpkg -x "$package" tree; done
  [ -d tree/lib/modules ] || ln -sfn usr/lib tree/lib
  release=$(ls tree/lib/modules)
  depmod -b "$PWD/tree" "$release"
  modprobe -d "$PWD/tree" -S "$release" -a --show-depends "${modules[@]}" |
    awk '$1 == "insmod" && !seen[$2]++ {print $2}' >order
  while read -r module; do
    number=$((number + 1))
    xz -dcf "$module" >"$1/modules/$number.ko"
  done <order
  cp "$(find tree -type f -path '*bin/busybox')" "$1/busybox"
  mv "tree/boot/vmlinuz-$release" "$1/vmlinuz"  # last, as the sign that all is there
)

# write_job COMMAND…: what the guest's first process runs.
write_job() {
  local name
  for name in $(compgen -e); do
    case $name in
      PATH | LD_LIBRARY_PATH | PYTHON* | GOSSAMER_* | UCX_* | OMPI_* | OMP_*) printf 'export %s=%q\n' "$name" "${!name}" ;;
    esac
  done
  # The machine's files are read-only, and the ranks of all users are to have one secret.
  echo 'export HOME=/run/home && mkdir ~ && (umask 077 && echo "the secret of an emulated lab" >~/.gossamer_secret)'
  echo "export LAB_HOSTS=$hosts LAB_RAILS=$rails"
  printf 'mount -t 9p -o trans=virtio,msize=512000,cache=mmap here %q && cd %q && ' "$PWD" "$PWD"
  printf '%q ' bash /run/lab/hosts.sh "$@"
}

boot() {
  local share=security_model=none,multidevs=remap
  # Without random addresses QEMU translates the code of a library once for all processes.
  timeout --foreground "$seconds" qemu-system-x86_64 -accel tcg -cpu Nehalem -smp 2 -m 3072 -nodefaults -nic none \
    -display none -no-reboot -kernel "$kernel/vmlinuz" -initrd "$work/initrd" \
    -append "console=ttyS0 loglevel=5 panic=-1 mitigations=off cryptomgr.notests init_on_alloc=0 norandmaps" \
    -serial "file:$work/console" -chardev stdio,id=out -device virtio-serial-pci -device virtconsole,chardev=out \
    -virtfs "local,path=/,mount_tag=root,readonly=on,$share" -virtfs "local,path=${PWD//,/,,},mount_tag=here,$share" \
    -virtfs "local,path=${work//,/,,}/result,mount_tag=result,$share" </dev/null || true
}

while [[ ${1:-} == -* ]]; do
  case $1 in
    -n) hosts=${2:-} ;;
    -r) rails=${2:-} ;;
    -t) seconds=${2:-} ;;
    -h | --help) usage; exit ;;
    *) misuse ;;
  esac
  shift 2 || misuse
done
[[ $hosts == [1-8] ]] || die "HOSTS is '$hosts', should be 1 to 8"
[[ $rails == [1-4] ]] || die "RAILS is '$rails', should be 1 to 4"
[[ $seconds =~ ^[1-9][0-9]*$ ]] || die "SECONDS is '$seconds', should be a whole number"
[[ ${1:-} =~ ^(run|openmpi|script)$ && ${2:-} == -- && $# -ge 3 ]] || misuse
[[ $PWD != / ]] || die "the guest can write to the current folder, so start the lab in another folder than /"
require_tools

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
kernel=${XDG_CACHE_HOME:-$HOME/.cache}/gossamer/rdmalab/$(sha256sum <<<"${modules[*]}" | cut -c 1-12)
mkdir -p "$kernel" "$work/result" "$work/root"/{dev,new,lab}
(
  flock 9
  [ -e "$kernel/vmlinuz" ] || unpack_kernel "$kernel"
) 9>"$kernel/lock"
cp -r "$kernel/modules" "$here/rdmalab/init" "$work/root"
cp "$kernel/busybox" "$here/rdmalab"/{hosts.sh,lab} "$work/root/lab"
write_job "$@" >"$work/root/lab/job"
(cd "$work/root" && find . | cpio --quiet -o -H newc) >"$work/initrd"
boot
if [ ! -s "$work/result/status" ]; then
  tail -n 40 "$work/console" >&2
  die "the guest has crashed, or $seconds seconds are over; the kernel's last lines are above" 125
fi
exit "$(<"$work/result/status")"
