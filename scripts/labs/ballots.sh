#!/usr/bin/env bash
# scripts/labs/ballots.sh [SCHEDULES]
# Explores the vote on a group's members, lib/membership/group/ballots.cpp, with so many random schedules [1000000], a
# thousand in a second. Then breaks its rules in a copy, for which the same schedules must find a fault. Rules for
# which they find none have tests of their own in ballots_test.cpp.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case ${1:-} in --help|-h) usage; exit ;; esac
schedules=${1:-1000000}
[[ $# -le 1 && $schedules =~ ^[0-9]+$ ]] || { usage >&2; exit 2; }
folder=$root/build/ballots
ballots=$root/lib/membership/group/ballots.cpp
compile=(c++ -std=c++20 -O2 -I "$root")
mkdir -p "$folder"
"${compile[@]}" -c "$root/tests/lib/membership/group/explore.cpp" -o "$folder/explore.o"

# explore SOURCE [CORES]: prints the verdict on this version of the ballots, for each core's part of the schedules.
explore() {
  local cores=${2:-1}
  local each=$(((schedules + cores - 1) / cores))
  "${compile[@]}" "$1" "$folder/explore.o" "$root"/base/{bytes,error,sentence}.cpp -o "$folder/explore" || exit 2
  for ((core = 0; core < cores; ++core)); do echo $((core * each)) $each; done | xargs -L 1 -P "$cores" "$folder/explore"
}

# without RULE TEXT FLAW…: the schedules must break a law if each FLAW stands in place of its TEXT.
without() {
  local rule=$1 source
  source=$(<"$ballots")
  for ((i = 2; i < $#; i += 2)); do
    [[ $source == *"${!i}"* ]] || { echo "ballots.cpp does not have: ${!i}" >&2; exit 2; }
    source=${source/"${!i}"/"${*:i+1:1}"}
  done
  echo "$source" >"$folder/flawed.cpp"
  printf 'without "%s": ' "$rule"
  if explore "$folder/flawed.cpp"; then missed=1; fi
}

explore "$ballots" "$(nproc)"
missed=0
without 'a quorum votes' 'send(NodeIds(members_), Accept{view_, now_.proposal->ballot, next});' 'decide(next);'
without 'half only with proof of death' 'return (absent - dead_).empty();' 'return true;'
without 'who has voted counts after it has left' 'if (view <= view_.number) voters' 'voters'
without 'an accepted view is taken over' 'latest != nullptr ? View(latest->accepted) : choose' 'choose'
without 'the least step' 'std::min(next.step, promise.steps)' 'std::max(next.step + 1, promise.steps + 1) - 1'
without 'newcomers confirm their state' '|| held_ == next.step' '|| true' 'holds(newcomer, next.step)' 'true'
without 'a step of batches is left out' 'first_batch(next.step + 1)' 'first_batch(next.step)'
without 'who is left out asks elsewhere' 'members_ | elsewhere' 'members_'
without 'who works in an old view is told' 'if (view < view_.number) send(other, Decided{view_});' ''
without 'a lost newcomer ends the wait' '.empty()) return true;
  return std::ranges::all_of(now_.admitted,' '.empty()) {}
  return std::ranges::all_of((now_.admitted & pending_) - turned_away_,'
without 'only one ballot is let pass' 'now_.yield = Yield::has_yielded;' 'now_.yield = Yield::no;'
exit $missed
