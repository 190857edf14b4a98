#!/usr/bin/env bash
# wrong_preload_check.sh GOSSAMER FLAVOUR OTHER…: programs of the MPI FLAVOUR are started with the library for each OTHER
# flavour. They end with a message that names the right library, and do not crash.
set -euo pipefail
gossamer=$1 flavour=$2
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

"mpicc.$flavour" "$here/sums.c" -o "$work/c"
"mpicc.$flavour" -shared -fPIC "$here/sums.c" -o "$work/module.so"
printf '#!/usr/bin/python3\nimport ctypes\nctypes.CDLL("%s").main(0, None)\n' "$work/module.so" >"$work/loads_mpi_late"
chmod +x "$work/loads_mpi_late"
programs=(c loads_mpi_late)
if [ "$flavour" != abi ]; then
  "mpifort.$flavour" -cpp -DHEADER -w -fallow-argument-mismatch "$here/sums_old.f90" -o "$work/fortran"
  programs+=(fortran)
fi

for other in "${@:3}"; do
  library=$("$gossamer" preload "$other")
  for program in "${programs[@]}"; do
    code=0
    timeout 60 "mpirun.$flavour" -n 1 env "LD_PRELOAD=$library" "$work/$program" >"$work/said" 2>&1 || code=$?
    if [ $code != 1 ] || ! grep -q "the library for $other, .*(gossamer preload $flavour)" "$work/said"; then
      cat "$work/said"
      echo "$program of $flavour with the library for $other: exit code $code"
      exit 1
    fi
  done
done
