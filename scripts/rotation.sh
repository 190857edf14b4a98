#!/usr/bin/env bash
# scripts/rotation.sh [--list] [TURN | all]
# Runs one turn of the checks that are too long for every .ci/run: an entry of the lists below. The default turn is the
# number of commits, so the commit chooses the checks and all of them come round. --list only prints the commands.
# Exit status 1 if a check has failed.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

list=
[ "${1:-}" != --list ] || { list=yes; shift; }
turn=${1:-}
if [ -z "$turn" ]; then
  turn=$(git -C "$root" rev-list --count HEAD)
  # A shallow clone cannot count its commits.
  [ "$(git -C "$root" rev-parse --is-shallow-repository)" = false ] || turn=$((16#$(git -C "$root" rev-parse HEAD | cut -c 1-6)))
fi
case $turn in
  --help|-h) usage; exit ;;
  all) ;;
  *[!0-9]*) usage >&2; exit 2 ;;
esac

failed=0
# in_turn COMMAND ENTRY…: runs the command with this turn's entry, or with each entry, in place of the @.
in_turn() {
  local entries=("${@:2}") entry begin
  [ "$turn" = all ] || entries=("${entries[10#$turn % ${#entries[@]}]}")
  for entry in "${entries[@]}"; do
    echo "-- ${1//@/$entry}"
    [ -z "$list" ] || continue
    begin=$SECONDS
    eval "${1//@/$entry}" || failed=1
    echo "   $((SECONDS - begin)) s"
  done
}

# in_every_second_turn PARITY COMMAND ENTRY…: the same in the even (0) or the odd (1) turns.
in_every_second_turn() {
  if [ "$turn" = all ]; then
    in_turn "${@:2}"
  elif [ $((10#$turn % 2)) = "$1" ]; then
    turn=$((10#$turn / 2)) in_turn "${@:2}"
  fi
}

# labelled LABEL: prints the names of the tests with this label.
labelled() { ctest --preset release -N -L "$1" | sed -n 's/^ *Test *#[0-9]*: //p'; }

configure release
echo "Turn $turn"
in_turn "scripts/test.sh rest -I @,,8" {1..8}
# shellcheck disable=SC2046  # a list of names
in_every_second_turn 1 "scripts/test.sh long -R '^@$'" $(labelled 'long|convergence')
rdma=()
for name in $(labelled rdma); do
  [ "$name" = rdma.essentials ] || rdma+=("system ${name#rdma.}")
  rdma+=("newest ${name#rdma.}")
done
in_every_second_turn 0 "scripts/versions/rdma.sh @" "${rdma[@]}"
in_turn "scripts/versions/@" torch.sh\ quick "frameworks.sh quick "{sharded,keras-tensorflow,trainers} \
  ucx.sh\ {quick,1.14.1.post2,1.15.0.post2} torch.sh\ 2.0.1 "frameworks.sh quick "{horovod,jax} \
  ucx.sh\ {1.16.0.post2,1.17.0.post1,1.18.1} torch.sh\ 2.9.1 "frameworks.sh quick "{keras-jax,oldest} \
  libtorch.sh\ 2.8.0 ucx.sh\ {1.19.0,1.20.0,1.20.1} torch.sh\ newest "frameworks.sh quick "{keras-torch,pages} \
  ucx.sh\ {1.21.0,newest} libtorch.sh\ newest "mpi.sh quick "{openmpi,mpich,abi,intel}
# The next two lists need builds of their own.
in_every_second_turn 0 "scripts/test.sh @" "asan "{1..3}/6 tsan "asan "{4..6}/6 tsan
in_every_second_turn 1 "scripts/@" \
  "gpu_check.sh --rehearse "{hook,outer,"simulation arrays sharded",memory,scripts,libtorch,staged} "ptx.sh --check" \
  "versions/arm.sh "{kernels,mixed,{1..6}} "versions/compilers.sh "{gcc-11,gcc-newest,clang,icpx}{,/no-pch} \
  "packaging/wheel.sh --for "{x86_64,aarch64} "labs/check_simulator.sh simgrid" versions/conda_libraries.sh
in_turn "scripts/lint.sh --part @ 16" {0..15}
exit $failed
