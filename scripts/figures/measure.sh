#!/usr/bin/env bash
# scripts/figures/measure.sh [PART…]
# Measures the release build, and writes the tables into docs/measurements.md. Needs root, and an idle machine.
# Without a PART it measures these, in about 25 minutes:
#   machine      the processor and the versions
#   rates        codecs on links of several rates, beside the fastest tuned MPI, `gossamer simulate` and `gossamer advise`
#   local        two ranks of one host, beside Open MPI, UCC, MVAPICH, Intel MPI and oneCCL
#   loopback     the same over TCP
#   backend      the backend of torch.distributed on one host, beside Gloo
#   alloc        two ranks of one host with data from goss_alloc
#   hosts        ResNet-50's gradients on four hosts, beside the fastest tuned MPI
#   calls        reduce-scatter, all-gather, gossip and encryption
#   encryption   ResNet-50's gradients at 10 Gbit/s, in the clear and encrypted
#   priorities   training steps whose first layers go first, with their picture
#   small        small calls between hosts, beside Open MPI
#   deal         a pool's deal between hosts, beside MPI_Alltoallv (only printed)
#   stream       a stream's processor time, beside MPI's messages and ADIOS2's SST
#   study        what attaching to a study costs a run
#   own          a codec of one's own, beside the built-in codec that it rebuilds (only printed)
#   ddp          training steps under DistributedDataParallel, beside PyTorch's hooks
#   far          hosts with a long round trip and lost packets
#   threads      the speed of codecs, with one thread and with two
#   memory       the memory of codecs
#   footprint    the memory of a process
#   exchange     the time and memory of an outer exchange, beside a plain DiLoCo
#   late         outer steps that run in the background
#   straggler    gossip beside a slow rank
#   scale        codecs on 64 simulated hosts
#   interfaces   the calls of every interface, beside a floor or a peer
# These parts take from minutes to hours, and run only if they are named:
#   topologies   topologies on up to 4,096 simulated hosts
#   gradients    three models under codecs
#   outer        three models with outer steps
#   real         MiniLM, distilgpt2, ResNet-18 and a neural operator, under DDP, codecs, outer steps and gossip
#   ranks        outer steps on up to 64 ranks
#   periods      outer steps with every=1 to every=100, and as `gossamer advise` proposes them
#   pool         trainings with and without a pool
#   ratios       the bytes and errors of all codecs
#   comparison   the time and the accuracy of compare_codecs on MiniLM
#   sums         the error of a sum of MiniLM's gradients, on 2 to 64 ranks
#   gossip       a classifier that trains by gossip
#   race         the time to an error under the hook, outer steps and gossip, in three settings
#   stalls       the accuracy of gossip on non-IID data while ranks stall
#   picture      the error of a training over its seconds, on three networks
#   gpu          the memory of the classes on a simulated GPU
#   unequal      outer steps with ranks of unequal speed
#   churn        the time that failures and newcomers cost
#   simulator    simulated times beside real times, and beside SimGrid's
#   homes        a training whose hosts die and return
# Afterwards read the sentences beside each new table: the script does not change them.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

usual=(machine rates local loopback backend alloc hosts calls encryption priorities small deal stream study own ddp far
  threads memory footprint exchange late straggler scale interfaces)
long=(topologies gradients outer real ranks periods pool ratios comparison sums gossip race stalls picture gpu unequal
  churn simulator homes)
case ${1:-} in --help|-h) usage; exit ;; esac
[ $# -gt 0 ] || set -- "${usual[@]}"
for part in "$@"; do
  printf '%s\n' "${usual[@]}" "${long[@]}" | grep -xF -e "$part" >/dev/null ||
    { echo "There is no part '$part'. The parts are: ${usual[*]} ${long[*]}" >&2; exit 2; }
done

figures=$root/scripts/figures
torch=torch==2.16.0
export GOSSAMER_ENCRYPT=off  # The rivals do not encrypt, either.
export LD_LIBRARY_PATH=$root/build/release PYTHONPATH=$root/bindings/python

# write NAME COMMAND…: shows the table that the command prints. Only a whole table goes into the page.
write() {
  "${@:2}" | tee "$logs/table-$1.md"
  put_table "$root/docs/measurements.md" "$1" <"$logs/table-$1.md"
}

machine_table() {
  printf '| part | is |\n|---|---|\n'
  echo "| processor | $(nproc) cores of $(processor) |"
  awk '$1 == "MemTotal:" { printf "| memory | %.0f GiB |\n", $2 / 2^20 }' /proc/meminfo
  sed -n 's/^PRETTY_NAME="\(.*\)"/| system | \1 |/p' /etc/os-release
  echo "| rivals | Open MPI $(mpirun.openmpi --version | sed -n '1s/.* //p'), PyTorch ${torch#*==} |"
}

# intel_mpi: prints its folder, or nothing on a processor for which there is none.
intel_mpi() { [ "$(uname -m)" != x86_64 ] || with_packages oneccl oneccl-devel impi-rt impi-devel; }

# rivals_table local|loopback
rivals_table() {
  local open_mpi mvapich intel
  open_mpi=$(with_conda openmpi=5 ucc) && mvapich=$(with_conda mvapich) && intel=$(intel_mpi) || return
  /usr/bin/python3 -B "$figures/rivals.py" "$1" "$open_mpi" "$mvapich" "$intel"
}

# torch_python ARGUMENT…
torch_python() {
  local folder
  folder=$(with_torch $torch) || return
  "$folder/bin/python" -B "$@"
}

configure release
quietly build-release.log Building cmake --build --preset release --target gossamer gossamer_command \
  gossamer-perf-{openmpi,mpich}
for part in "$@"; do
  case $part in
    machine) write machine machine_table ;;
    local|loopback) write "$part" rivals_table "$part" ;;
    rates|hosts)
      intel=$(intel_mpi)
      write "$part" env INTEL_MPI="$intel" /usr/bin/python3 -B "$figures/timing_tables.py" "$part"
      ;;
    backend|ddp|unequal|race) write "$part" torch_python "$figures/timing_tables.py" "$part" ;;
    churn) build release members_worker; write churn /usr/bin/python3 -B "$figures/timing_tables.py" churn ;;
    deal|own) /usr/bin/python3 -B "$figures/timing_tables.py" "$part" ;;
    stream) write stream "$figures/stream_speed.sh" ;;
    study) write study "$root/scripts/labs/study.sh" --measure ;;
    exchange) write exchange "$figures/outer_exchange.sh" ;;
    interfaces) write interfaces "$figures/interfaces.sh" ;;
    scale) "$figures/scale_tables.sh" codecs ;;
    topologies) "$figures/scale_tables.sh" topologies ;;
    gradients) build release; torch_python tests/convergence/compare.py --gradients ;;
    outer) build release; torch_python tests/convergence/compare.py ;;
    real) "$figures/real_models.sh" ;;
    ranks|periods|pool|stalls) "$figures/ranks_table.sh" "$part" ;;
    comparison|sums) "$figures/real_models.sh" "--$part" ;;
    ratios) "$figures/codec_table.sh" ;;
    gossip) "$figures/convergence_tables.sh" gossip ;;
    picture) "$figures/picture_links.sh" ;;
    homes) "$root/scripts/labs/homes.sh" ;;
    *) write "$part" /usr/bin/python3 -B "$figures/timing_tables.py" "$part" ;;
  esac
done
