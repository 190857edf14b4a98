#!/usr/bin/env bash
# scripts/demo.sh [--links RATE] [arguments of lammps_surrogate…]
# Trains a neural interatomic potential inside a running LAMMPS simulation: four MPI ranks, gradients averaged over a
# compressed ring. First installs missing packages and builds the program. Takes about three minutes on two cores.
#
#   --links 100mbit   puts each rank on a host of its own, with a link of this rate (as tc writes it: 100mbit, 1gbit), to
#                     see what compression gains on a slow network. The hosts are network namespaces, which need root or
#                     sudo. Without further arguments trains for fewer epochs, in six minutes at 100mbit.
#
# lammps_surrogate --help lists its arguments; examples/lammps_surrogate/README.md explains what it prints.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

rate=
case ${1:-} in
  -h|--help) usage; exit ;;
  --links)
    rate=${2:-}
    [[ $rate =~ ^[0-9.]+[kmg]bit$ ]] || { echo "demo.sh: --links is '$rate', should be a rate such as 100mbit"; exit 2; }
    shift 2
    [ $# -gt 0 ] || set -- --epochs 15 --codecs identity topk:ratio=0.01 powersgd:rank=4
    ;;
  '')
    # Under node=off uncompressed gradients go round the ring, too, so that all codecs' bytes can be compared.
    set -- --config node=off --codecs identity bf16 int8 topk:ratio=0.01 powersgd:rank=4
    ;;
esac

needs=--quick
"$root/scripts/install_deps.sh" $needs openmpi-bin libopenmpi-dev liblammps-dev lammps-data gnuplot-nox
build release lammps_surrogate
program=$root/build/release/examples/lammps_surrogate/lammps_surrogate
out=$root/out/demo${rate:+-$rate}
mkdir -p "$out"
cd "$out"
started=$(mktemp)
trap 'rm -f "$started"' EXIT

launch=(mpirun.openmpi -n 4)
if [ -n "$rate" ]; then
  as_root=()
  [ "$(id -u)" = 0 ] || as_root=(sudo)
  netlab=("${as_root[@]}" "$root/scripts/labs/netlab.sh" -l demo -s 10.91.0)
  if ! "${netlab[@]}" up 4 "$rate"; then
    echo "No hosts with links of their own: see above. Without --links, all ranks run on this host."
    exit 1
  fi
  trap 'rm -f "$started"; "${netlab[@]}" down || echo "Hosts are left. To remove them: ${netlab[*]} down"
    "${as_root[@]}" chown -R "$(id -u)" "$out"' EXIT
  launch=("${netlab[@]}" openmpi 4 --)
fi

if ! "${launch[@]}" "$program" "$@"; then
  echo "The demonstration failed. Again: $root/scripts/demo.sh ${rate:+--links $rate }$*"
  exit 1
fi
find "$out" -newer "$started" \( -name '*.png' -o -name '*.svg' \) -printf 'Picture: %p\n'
