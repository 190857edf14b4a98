#!/usr/bin/env bash
# scripts/ptx.sh [--check]
# Compiles the GPU's kernels into compress/cuda/kernels.ptx.inc, which the library contains. Run it after a change to
# compress/cuda/, or to a header that the kernels include. It takes nvcc 12.0 from conda-forge, since every driver of
# CUDA 12 or later understands that compiler's PTX. With --check it changes nothing, but compares the file with a fresh
# one, and assembles it for each generation of GPUs as a driver would. Exit status 1 if that fails.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/environments.sh"

case ${1:-} in ''|--check) ;; --help|-h) usage; exit ;; *) usage >&2; exit 2 ;; esac
cd "$root"
shipped=compress/cuda/kernels.ptx.inc
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
oldest=$(with_conda cuda-nvcc-tools=12.0 cuda-nvcc-dev_linux-64=12.0 cuda-cudart-dev=12.0)

# Sums and products are rounded one by one, as in the codecs on the processor. The codecs' constexpr functions serve in
# the kernels, too.
"$oldest/bin/nvcc" -std=c++20 -O3 -arch=compute_70 -fmad=false --expt-relaxed-constexpr -Werror all-warnings -I. \
  -isystem "$oldest/targets/x86_64-linux/include" -MMD -MF "$work/sources" -ptx compress/cuda/kernels.cu -o "$work/ptx"
{
  echo "// Made by scripts/ptx.sh from these sources:"
  grep -oE '(base|compress)/[a-z0-9_/]+[.](cuh|cu|hpp)' "$work/sources" | LC_ALL=C sort -u | xargs sha256sum | sed 's|^|// |'
  echo 'R"ptx('
  sed -E '\|^\s*//|d; /^\s*$/d; s/^\s+//; s/\s+/ /g' "$work/ptx"
  echo ')ptx"'
} >"$work/fresh"
[ $# -gt 0 ] || { cp "$work/fresh" "$shipped"; exit; }

cmp -s "$work/fresh" "$shipped" || { echo "$shipped is not what its sources give: run scripts/ptx.sh"; exit 1; }
sed '1,/^R"ptx($/d; $d' "$shipped" >"$work/shipped.ptx"
newest=$(with_conda 'cuda-nvcc-tools>=13')
for gpu in "$oldest "{70,75,80,90} "$newest "{75,100,120}; do
  "${gpu% *}/bin/ptxas" --warning-as-error --warn-on-spills -arch="sm_${gpu##* }" "$work/shipped.ptx" -o "$work/cubin"
done
echo "The PTX is fresh, and assembles for the compute capabilities 7.0 to 12.0"
