#!/usr/bin/env bash
# scripts/labs/flaws.sh [SEEDS]
# Shows that the members' simulator can fail. Puts faults that commits have mended back into a copy of the sources, one
# at a time. The simulator must find each fault within so many seeds [2000].
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case ${1:-} in --help|-h) usage; exit ;; esac
seeds=${1:-2000}
[[ $# -le 1 && $seeds =~ ^[0-9]+$ ]] || { usage >&2; exit 2; }
copy=$root/build/flaws
"$root/scripts/install_deps.sh" --quick
use_ccache
export CCACHE_BASEDIR=$copy
rm -rf "$copy"
mkdir -p "$copy"
git -C "$root" ls-files -z | tar -c -C "$root" --null -T - | tar -x -C "$copy"
cd "$copy"
quietly flaws.log "Configuring" cmake --preset release
simulator=build/release/tests/members/simulator/members_simulator
quietly flaws.log "Building" cmake --build --preset release --target members_simulator
quietly flaws.log "Simulating without a flaw" "$simulator" 1 "$seeds"

# without COMMIT FILE TEXT FLAW: the commit has mended a fault, which returns if FLAW stands in place of TEXT.
without() {
  local source
  source=$(<"$2")
  [[ $source == *"$3"* ]] || { echo "$2 does not have: $3" >&2; exit 2; }
  echo "${source/"$3"/"$4"}" >"$2"
  quietly flaws.log "Building" cmake --build --preset release --target members_simulator
  cp "$root/$2" "$2"
  if "$simulator" 1 "$seeds" >"$logs/flaw-$1.log"; then missed=1; fi
  echo "without $1: $(grep -m 1 '^Seed' "$logs/flaw-$1.log" || echo "NOT FOUND in $seeds seeds")"
}

missed=0
steps=lib/communicator/steps
# A sum between steps gave a newcomer other bits.
without 815f6c80 $steps/member.cpp 'state.resets_codec |= ' 'state.resets_codec |= false && '
# A call between steps that only some members had ended left them with different counts.
without 6b622acb $steps/member.cpp 'if (entry.checksums_differ)' 'if (false)'
# No newcomer got in if every step owed an exchange.
without a774bc94 $steps/state_transfer.cpp ' && !std::exchange(has_awaited_exchange_, true)' ''
# A data connection that a firewall had forgotten ended all members.
without 1b8e8739 lib/membership/group/control_links.cpp $'  give_up_stalled();\n' ''
# A host that passed only small packets ended all members.
without 0730c9cb lib/membership/group/control_link.cpp 'if (can_send()) send(padding' 'if (false) send(padding'
exit $missed
