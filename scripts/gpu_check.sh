#!/usr/bin/env bash
# scripts/gpu_check.sh [--rehearse]
# Shows whether Gossamer's kernels compute the right bits on this machine's NVIDIA GPU, and how fast they are: prints a
# table for docs/gpu.md. Takes two minutes. Needs this folder, nvcc of CUDA 12 or later and g++ 11 or later; no CMake,
# and none of the library's packages. Exits with 1 and a sentence if a bit is wrong or there is nothing to check. With
# --rehearse does the same without a GPU, on a simulated one, whose times mean nothing.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

simulated=
case ${1:-} in
  '') ;;
  --rehearse) simulated=yes ;;
  --help|-h) usage; exit ;;
  *) usage >&2; exit 2 ;;
esac

PATH=$PATH:/usr/local/cuda/bin  # where nvcc and compute-sanitizer are, unless the user has them elsewhere
out=$root/build/gpu_check${simulated:+/rehearsal}
mkdir -p "$out"
cd "$out"
export LD_LIBRARY_PATH=$out${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}  # this libgossamer_cuda.so, and no installed one

say() { [ ! -t 1 ] || echo "$1 …"; }
give_up() { echo "$1" >&2; exit 1; }

# compile FOLDER SOURCE… [-- OPTION…]: puts the objects into a folder of $out.
compile() {
  local folder=$out/$1 sources=()
  shift
  while [ $# -gt 0 ] && [ "$1" != -- ]; do sources+=("$root/$1"); shift; done
  rm -rf "$folder"
  mkdir "$folder"
  cd "$folder"
  printf '%s\n' "${sources[@]}" > sources
  # Sums and products are rounded one by one, as in the library. More optimisation takes longer than it saves.
  # shellcheck disable=SC2086  # no word if there is no launcher
  quietly gpu-check.log "Compiling" xargs -a "$folder/sources" -n 1 -P "$(nproc)" ${CMAKE_CXX_COMPILER_LAUNCHER:-} \
    "${CXX:-g++}" -std=c++20 -O1 -fPIC -ffp-contract=off -Wall -Wextra "${@:2}" "-I$root" -c
  cd "$out"
}
link() { quietly gpu-check.log "Linking" "${CXX:-g++}" "$@"; }

compile_program() {
  compile program tools/gpu_check/{gpu_check,gpu,bits,bits_digits,bits_largest,bits_products,speed}.cpp tools/perf/device_array.cpp \
    lib/device/{cuda_driver,device_kernels,device_memory,device_stream}.cpp compress/kernels/reference.cpp \
    base/{bytes,error,sentence}.cpp
  link program/*.o -ldl -o gpu_check
}

# With the options of cmake/cuda_kernels.cmake.
compile_kernels() {
  quietly gpu-check.log "Compiling the kernels" nvcc -std=c++20 -O3 -arch=native -fmad=false --expt-relaxed-constexpr \
    -Xcompiler=-fPIC,-fvisibility=hidden "-I$root" -shared "$root"/compress/cuda/*.cu -o libgossamer_cuda.so
}

# As tests/simt/CMakeLists.txt does it.
compile_simulation() {
  compile driver tests/support/fake_cuda.cpp
  link -shared driver/*.o -o libcuda.so.1
  compile kernels compress/cuda/{digits,kernels,largest,products}.cu tests/simt/simt.cpp -- -x c++ "-I$root/tests/simt"
  link -shared kernels/*.o -L. -l:libcuda.so.1 -o libgossamer_cuda.so
}

expect_nvcc() {
  local version
  command -v nvcc >/dev/null || give_up "There is no nvcc. It comes with NVIDIA's CUDA toolkit, version 12.0 or later."
  version=$(nvcc --version | sed -n 's/.*release \([0-9]*\).*/\1/p')
  [ "$version" -ge 12 ] || give_up "nvcc is too old: it is of CUDA $version, and the kernels need 12.0 or later."
}

# sanitize TOOL: checks the bits of short tensors under a tool of compute-sanitizer. Prints a row of the table.
sanitize() {
  local log=$out/$1.log result="not run"
  if [ -z "$simulated" ] && command -v compute-sanitizer >/dev/null; then
    # The program itself looks at what the driver returns.
    if timeout 120 compute-sanitizer --tool "$1" --report-api-errors no --error-exitcode 3 ./gpu_check bits briefly \
      >"$log" 2>&1 && grep -q 'SUMMARY: 0 ' "$log"; then
      result=passed
    elif grep -q 'SUMMARY: [1-9]' "$log"; then
      result="found errors, see ${log#"$root"/}"
    else
      result="not run, see ${log#"$root"/}"
    fi
  fi
  echo "| compute-sanitizer, $1 | $result | | |"
}

# Prints a row with the time of PyTorch's selection, beside which take_largest has to hold its own.
time_torch_topk() {
  local result="not run"
  [ -n "$simulated" ] || ! command -v python3 >/dev/null || result=$(python3 - 2>/dev/null <<'END' || echo "not run"
import statistics, time, torch
values = torch.randn(25_600_000, device="cuda")
def seconds():
    begin = time.perf_counter()
    torch.topk(values.abs(), values.numel() // 100, sorted=False)
    torch.cuda.synchronize()
    return time.perf_counter() - begin
seconds()
print(f"{1e3 * statistics.median(seconds() for _ in range(20)):.2f} ms")
END
  )
  echo "| torch.topk, 1 % of 25600000 values | $result | | |"
}

[ -n "$simulated" ] || expect_nvcc
say "Compiling"
[ -z "$simulated" ] || compile_simulation
compile_program
title=$(./gpu_check name)
if [ -n "$simulated" ]; then
  title="Simulated: the times mean nothing ($title)"
else
  compile_kernels
  version=$(nvidia-smi --query-gpu=driver_version --format=csv,noheader 2>/dev/null | head -n 1 || true)
  title+=${version:+, version $version}
fi

length=(${simulated:+briefly})
say "Comparing bits"
./gpu_check bits "${length[@]}" > rows
say "Looking for errors with compute-sanitizer"
sanitize memcheck >> rows
sanitize racecheck >> rows
say "Measuring times"
./gpu_check speed "${length[@]}" >> rows
time_torch_topk >> rows

cat <<END
### $title, $(date +%F)

Medians. For kernels and copies within the GPU, bytes read and bytes written count. The best segment is the shortest
that takes at most 5 % longer than the fastest.

| what | measured | of the copy within the GPU | goal |
|---|---:|---:|---:|
$(cat rows)
END
! grep -q 'found errors' rows
