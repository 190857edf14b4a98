#!/usr/bin/env bash
# report_check.sh FLAVOUR LIBRARY: the report of the preloaded library has each MPI_Allreduce once, and says why MPI has
# made it.
set -euo pipefail
flavour=$1 library=$2
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export OMPI_MCA_rmaps_base_oversubscribe=1
# The ranks' whole stderr is compared. Open MPI 5 complains there of some networks, unless the ranks do without TCP.
export OMPI_MCA_btl=self,vader

"mpicc.$flavour" -shared -fPIC -DFORTRAN_LIBRARY "$here/reported.c" -o libfortran.so
"mpicc.$flavour" "$here/reported.c" "$work/libfortran.so" -o solver

# run CASE [VARIABLE=VALUE…]: each rank's report goes to the file report.<rank>, without times and double blanks.
run() {
  echo "== $*"
  # shellcheck disable=SC2016  # for the ranks' shells
  timeout 100 "mpirun.$flavour" -n 3 sh -c '"$@" 2>"said.${PMI_RANK:-$OMPI_COMM_WORLD_RANK}"' sh \
    env "LD_PRELOAD=$library" GOSSAMER_PMPI_REPORT=1 GOSSAMER_LOG=error "${@:2}" ./solver "$1" || { cat said.*; exit 1; }
  for rank in 0 1 2; do sed -E 's/ +/ /g; s/Gossamer [0-9.]+$/Gossamer/' "said.$rank" >"report.$rank"; done
}
large="gossamer: large all-reduces of floats" large_columns="caller elements calls by ms a call"
other="gossamer: other all-reduces" other_columns="caller elements calls left to MPI because"

run sizes
early="MPI because the sums do not pay for connecting yet (GOSSAMER_PMPI_MIN)"
# The small sums have 0.9 MB together, and each large sum has 1.6 MB. So the tenth large sum passes 16 MiB.
diff report.0 - <<END
$large
$large_columns
$(for count in {1100..1199}; do echo "solver $count 1 $early"; done)
solver 200000 3 Gossamer
solver 200000 9 $early
END
cat report.1 report.2 | diff /dev/null -

run kinds GOSSAMER_PMPI_MIN=1000 GOSSAMER_PMPI_CALLER=libtrainer
diff report.0 - <<END
$large
$large_columns
solver 2000 1 MPI because GOSSAMER_PMPI_CALLER does not match the caller
$other
$other_columns
solver 9 1 the operation is not MPI_SUM
solver 3-5 3 the sum has less than 1000 bytes (GOSSAMER_PMPI_MIN)
solver 50000 1 the type is MPI_C_DOUBLE_COMPLEX, and not float or double
solver 7 1 the type is MPI_INT, and not float or double
solver 0 1 there are no elements
END

run groups GOSSAMER_PMPI_MIN=1000
cat report.0 report.1 report.2 | diff - <(cat <<END
$large
$large_columns
solver 4000 1 Gossamer
$other, on communicators of 1 rank
$other_columns
solver 3000 1 the communicator has one rank
$large, on communicators of 2 ranks that begin with rank 1
$large_columns
solver 3000 1 Gossamer
END
)

run fortran GOSSAMER_PMPI_MIN=1000
diff report.0 - <<END
$large
$large_columns
solver 2000 1 Gossamer
solver 2001 1 Gossamer
END

echo "== a report whose reader has gone kills no rank"
mkfifo pipe
timeout 100 "mpirun.$flavour" -n 1 sh -c 'exec 3<>pipe 2>pipe 3<&- "$@"' sh \
  env --default-signal=PIPE "LD_PRELOAD=$library" GOSSAMER_PMPI_REPORT=1 ./solver nothing

run nothing
grep "rank 0 has seen no MPI_Allreduce" report.0
cat report.1 report.2 | diff /dev/null -
