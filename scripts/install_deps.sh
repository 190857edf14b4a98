#!/usr/bin/env bash
# scripts/install_deps.sh [--library | --quick] [PACKAGE…]
# Installs the Debian packages that Gossamer's developers need, and those given, if this machine lacks them. With
# --library only what it takes to build the library and to use it with an MPI. With --quick also what the quick tests
# need. Silent when nothing is missing.
set -euo pipefail

library=(
  g++ cmake ninja-build pkg-config ccache                      # build
  libucx-dev libhwloc-dev libhwy-dev libpugixml-dev            # transport, placement, SIMD, graphs in XML
  libssl-dev libzip-dev                                        # TLS; files of NumPy, for the command
  libboost-dev libeigen3-dev libcli11-dev nlohmann-json3-dev   # header libraries
)
mpi=(openmpi-bin libopenmpi-dev gfortran)                      # mpicc, mpifort, mpirun; the adapter to MPI programs
quick=(
  doctest-dev liblapack-dev locales                            # libraries and locales of the tests
  make gfortran help2man git                                   # projects that use the library; man pages; checks.py
  python3-numpy                                                # arrays of the Python module, files of gradients
  python3 iproute2 graphviz valgrind                           # scripts, emulated hosts, files of graphs, instructions
  nftables                                                     # lost packets, and emulated hosts behind NAT
)
developers=(
  ucx-utils                                                    # what UCX finds on this machine
  qemu-system-x86 cpio kmod xz-utils ibverbs-providers         # rdmalab.sh
  clang-format clang-tidy-22 shellcheck                        # format.sh, lint.sh and lint_scripts.sh
  mpich libmpich-dev                                           # the other MPI, for tests, examples and bindings
  flang-22 gfortran-11                                         # other Fortran compilers for the modules
  python3-venv                                                 # environments of Python, and the wheel
  liblammps-dev lammps-data gnuplot-nox                        # the example lammps_surrogate and its picture
  python3-sklearn                                              # handwritten digits for the convergence tests
  python3-torch python3-mpi4py                                 # whose arrays, ranks and launcher the Python module takes
  python3-matplotlib                                           # the picture of gossamer.compare_codecs
  python3-sphinx python3-myst-parser furo                      # the site
)
case ${1:-} in
  --library)
    ! command -v mpicc >/dev/null || mpi=()  # The machine's own MPI stays the only one.
    packages=("${library[@]}" "${mpi[@]}" "${@:2}")
    ;;
  --quick) packages=("${library[@]}" "${quick[@]}" "${@:2}") ;;
  *) packages=("${library[@]}" "${mpi[@]}" "${quick[@]}" "${developers[@]}" "$@") ;;
esac

if ! command -v dpkg-query >/dev/null; then
  echo "This is not a Debian system. Install what these Debian packages hold, then run cmake --preset release:"
  echo "  ${packages[*]}"
  exit 1
fi

missing=()
for package in "${packages[@]}"; do
  status=$(dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null || true)
  [ "$status" = installed ] || missing+=("$package")
done
[ ${#missing[@]} -gt 0 ] || exit 0

install=(apt-get install -y --no-install-recommends "${missing[@]}")
as_root=()
if [ "$(id -u)" != 0 ]; then
  if ! command -v sudo >/dev/null; then
    echo "These packages are missing, and neither root nor sudo is at hand to install them. As root, run:"
    echo "  apt-get update && ${install[*]}"
    exit 1
  fi
  as_root=(sudo)
fi

echo "Installing ${missing[*]}"
log=$(mktemp)
if ! "${as_root[@]}" apt-get update >"$log" 2>&1 ||
   ! "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive "${install[@]}" >>"$log" 2>&1; then
  tail -n 20 "$log"
  echo "Installing failed (all of it: $log). By hand, as root: apt-get update && ${install[*]}"
  exit 1
fi
rm -f "$log"
