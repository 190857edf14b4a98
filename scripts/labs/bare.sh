#!/usr/bin/env bash
# scripts/labs/bare.sh [--root] [--again] COMMANDS
# Makes a minimal Debian 12 in build/bare, and runs the shell commands there, in a fresh clone of the last commit. They
# run as a user who may use sudo, or with --root as root. The first command that fails ends the run.
#
# The machine has Debian's required packages and sudo. From this machine it gets only the way to the package servers
# (proxies and certificates). ccache's objects and clang-tidy's verdicts last from run to run, as in the workflow. After
# a failure the machine stays, and --again runs other commands on it. This runs the main job of CI:
#   scripts/labs/bare.sh --root '.ci/run --core'
# Needs root. Exit code 77: this machine cannot do it.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

user=newcomer home=/home/newcomer again=
while [[ ${1:-} == -* ]]; do
  case $1 in
    --root) user=root home=/root ;;
    --again) again=yes ;;
    --help|-h) usage; exit ;;
    *) usage >&2; exit 2 ;;
  esac
  shift
done
[ $# -eq 1 ] || { usage >&2; exit 2; }
unshare --mount --pid --fork true 2>/dev/null || cannot_run "a bare machine needs root, and namespaces for mounts"
machine=$root/build/bare

install_debian() {
  local debian=http://deb.debian.org/debian file
  "$root/scripts/install_deps.sh" --quick mmdebstrap
  apt-config dump | grep -E '^Acquire::(Check-|https?::)' >"$logs/bare-apt.conf" || true
  rm -rf "$machine"
  quietly bare.log "Making the bare machine" unshare --mount mmdebstrap --variant=minbase --include=sudo \
    --aptopt="$logs/bare-apt.conf" --dpkgopt=force-unsafe-io bookworm "$machine" \
    "deb $debian bookworm main" "deb $debian bookworm-updates main" "deb $debian-security bookworm-security main"
  for file in /etc/hosts /etc/pip.conf /usr/local/share/ca-certificates; do
    [ ! -e $file ] || cp --recursive --dereference --parents $file "$machine"
  done
}

furnish_home() {
  if [ $user != root ]; then
    chroot "$machine" useradd --create-home --groups sudo $user
    echo "$user ALL=(ALL) NOPASSWD: ALL" >"$machine/etc/sudoers.d/$user"
  fi
  git clone --quiet --no-hardlinks "$root" "$machine$home/checkout"
  mkdir -p "$machine$home"/.cache/{ccache,gossamer/verdicts} "$cache"/bare/{ccache,verdicts}
  chroot "$machine" chown --recursive $user: $home
  chown --recursive --reference="$machine$home" "$cache/bare"
}

# enter COMMAND…: the kernel allows no user namespaces after chroot, so this takes pivot_root.
enter() {
  mount --bind "$machine" "$machine"
  cd "$machine"
  mount --bind "$cache/bare/ccache" ".$home/.cache/ccache"
  mount --bind "$cache/bare/verdicts" ".$home/.cache/gossamer/verdicts"
  mount -t proc proc proc
  mount --rbind /sys sys
  mount --rbind /dev dev
  mount -t tmpfs tmpfs dev/shm
  mount -t tmpfs -o mode=755 tmpfs run
  pivot_root . mnt
  hash -r
  umount --lazy /mnt
  "$@"
  exit  # This shell stays the first process, and reaps orphans.
}

if [ -z "$again" ]; then
  install_debian
  furnish_home
fi
[ -d "$machine$home/checkout" ] || { echo "$machine has no machine for $user: leave out --again" >&2; exit 2; }
path=/usr/local/bin:/usr/bin:/bin
[ $user != root ] || path=/usr/local/sbin:/usr/sbin:/sbin:$path
mapfile -t proxies < <(env | grep -iE '^(https?|no)_proxy=')
code=0
unshare --mount --pid --fork --kill-child \
  bash -ec "$(declare -p machine cache home; declare -f enter); enter \"\$@\"" bash \
  setpriv --reuid $user --regid $user --init-groups \
  env --ignore-environment --chdir $home/checkout HOME=$home USER=$user PATH=$path "${proxies[@]}" \
  bash -eo pipefail -c "$1" </dev/null || code=$?
if [ $code = 0 ]; then rm -rf "$machine"; else echo "The commands have failed. The machine stays in $machine." >&2; fi
exit $code
