#!/usr/bin/env bash
# check.sh LIBRARY: fpm builds a program without MPI, and the Fortran example, from the manifest of this repository.
library=$(dirname "$(realpath "$1")")
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=scripts/environments.sh
source "$here/../../../scripts/environments.sh"
fpm=$(with_packages fpm==0.12.0)/bin/fpm
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work" || exit
cp -r "$here/fpm.toml" "$here/app" .
ln -s "$root" gossamer
export FPM_LDFLAGS="-L$library -Wl,-rpath,$library"

MASTER_ADDR=127.0.0.1 MASTER_PORT=29793 WORLD_SIZE=1 RANK=0 "$fpm" run --compiler gfortran \
  --flag -DGOSSAMER_NO_MPI
cp "$root/examples/fortran/heat_surrogate.f90" app/main.f90
"$fpm" run --compiler mpifort.mpich --profile release --runner "mpirun.mpich -n 2"
