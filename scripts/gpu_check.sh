#!/usr/bin/env bash
# scripts/gpu_check.sh [--rehearse] [PART…]
# Shows whether Gossamer works on this machine's GPU, and ends with one verdict. Exit status 1 if a part has failed or
# cannot run. All parts run unless some are named:
#   kernels  compares the kernels' bits with the processor's, and prints a table of their speeds. It needs an NVIDIA GPU
#            and g++ 11 or later, but no nvcc.
#   arrays streams hook outer sharded scripts libtorch
#            run the programs of tests/gpu. They need PyTorch in $PYTHON (python3), and the library in
#            $GOSSAMER_LIBRARY, or what it takes to build it.
# --rehearse does the same without a GPU, on a simulated one, whose times mean nothing. It has further parts:
# simulation tests the simulated GPU, memory counts the bytes of each class, and staged runs programs as under ROCm.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/environments.sh"

simulated=
[ "${1:-}" != --rehearse ] || { simulated=yes; shift; }
all=(kernels arrays streams hook outer sharded scripts libtorch ${simulated:+simulation memory staged})
for part in "$@"; do
  case $part in --help|-h) usage; exit ;; esac
  [[ " ${all[*]} " == *" $part "* ]] || { usage >&2; exit 2; }
done
[ $# -gt 0 ] || set -- "${all[@]}"

PATH=$PATH:/usr/local/cuda/bin  # where compute-sanitizer is, unless the user has it elsewhere
out=$root/build/gpu_check${simulated:+/rehearsal}
mkdir -p "$out"
cd "$out"
python=${PYTHON:-python3}

say() { [ ! -t 1 ] || echo "$1 …"; }

# ---- The kernels ------------------------------------------------------------------------------------------------------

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
    lib/device/{cuda_driver,device_kernels,device_memory,device_stream,gpu_libraries}.cpp base/{bytes,error,sentence}.cpp
  link program/*.o -ldl -o gpu_check
}

# As tests/simt/CMakeLists.txt does it.
compile_simulation() {
  compile driver compress/cuda/kernels.cu tests/simt/{fake_driver,fake_machine,fake_modules,simt}.cpp -- -x c++ "-I$root/tests/simt"
  link -shared driver/*.o -o libcuda.so.1
  export LD_LIBRARY_PATH=$out${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}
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
  [ -n "$simulated" ] || ! command -v "$python" >/dev/null || result=$("$python" - 2>/dev/null <<'END' || echo "not run"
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

check_kernels() {
  local title version length=(${simulated:+briefly})
  say "Compiling"
  [ -z "$simulated" ] || compile_simulation
  compile_program
  title=$(./gpu_check name)
  if [ -n "$simulated" ]; then
    title="Simulated: the times mean nothing ($title)"
  else
    version=$(nvidia-smi --query-gpu=driver_version --format=csv,noheader 2>/dev/null | head -n 1 || true)
    title+=${version:+, version $version}
  fi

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
}

# ---- The programs -----------------------------------------------------------------------------------------------------

# Sets `python` and GOSSAMER_LIBRARY.
prepare_programs() {
  if [ -n "$simulated" ]; then
    build release gossamer
    build release simulated_gpu
    python=$(with_torch torch==2.16.0)/bin/python
    GOSSAMER_LIBRARY=$root/build/release/libgossamer.so
  elif [ -z "${GOSSAMER_LIBRARY:-}" ]; then
    say "Building the library"
    quietly gpu-check.log "Configuring" cmake -S "$root" -B library -DGOSSAMER_BUILD_{TESTS,TOOLS,EXAMPLES,BINDINGS}=OFF
    quietly gpu-check.log "Building" cmake --build library --target gossamer --parallel "$(nproc)"
    GOSSAMER_LIBRARY=$out/library/libgossamer.so
  fi
  export GOSSAMER_LIBRARY
}

compile_libtorch_test() {
  local torch abi
  read -r abi torch < <("$python" -c 'import torch; print(int(torch._C._GLIBCXX_USE_CXX11_ABI), torch.__path__[0])')
  export GOSSAMER_LIBTORCH_TEST=$out/libtorch_gpu.so
  # shellcheck disable=SC2086  # no word if there is no launcher
  quietly gpu-check.log "Compiling" ${CMAKE_CXX_COMPILER_LAUNCHER:-} "${CXX:-g++}" -std=c++20 -fPIC "-I$root/include" \
    -D_GLIBCXX_USE_CXX11_ABI="$abi" -isystem "$torch/include" -isystem "$torch/include/torch/csrc/api/include" \
    -c "$root/tests/libtorch/libtorch_gpu.cpp" -o "$out/libtorch_gpu.o"
  link -shared "$out/libtorch_gpu.o" "$GOSSAMER_LIBRARY" "$torch"/lib/lib{torch_cpu,c10}.so -o "$GOSSAMER_LIBTORCH_TEST"
}

check_programs() {
  local fake=$root/build/release/tests/fake_cuda tests=("gpu.test_$1") variables=() rocm=
  prepare_programs
  [ "$1" != libtorch ] || compile_libtorch_test
  [ "$1" != staged ] || { tests=(gpu.test_{arrays,hook,sharded,outer.Groups}) rocm=$fake/libamdhip64.so; }
  [ -z "$simulated" ] || variables=(FAKE_CUDA_GPUS=4 "LD_PRELOAD=$rocm $fake/libfake_runtime.so $fake/libnccl.so.2")
  cd "$root/bindings/python"
  env "${variables[@]}" "PYTHONPATH=$root/tests:$root/examples" "$python" -B -m unittest --verbose "${tests[@]}" 2>&1
}

# ---- The verdict ------------------------------------------------------------------------------------------------------

# expected_skips PART: the reasons of tests/gpu/machine.py that hold here.
expected_skips() {
  if [ -z "$simulated" ]; then
    echo '.*(only the simulated GPU|GPUs only|NCCL takes a GPU).*'
  elif [ "$1" = staged ]; then
    echo '.*GPUs only.*'
  fi
}

failed=() left_out=() skipped=0
has_torch=yes
[ -n "$simulated" ] || "$python" -c 'import torch; assert torch.cuda.is_available()' 2>/dev/null || has_torch=
for part in "$@"; do
  [ "$part" = kernels ] || [ -n "$has_torch" ] || { left_out+=("$part"); continue; }
  set +e  # A failure ends only its own part.
  (set -e; if [ "$part" = kernels ]; then check_kernels; else check_programs "$part"; fi) | tee "$out/$part.log"
  [ "${PIPESTATUS[0]}" = 0 ] && report_skips "$out/$part.log" "$(expected_skips "$part")" || failed+=("$part")
  set -e
  skipped=$((skipped + $(skips_in "$out/$part.log" | wc -l)))
done
notes=
[ "$skipped" = 0 ] || notes=" $skipped tests were skipped, and say why."
[ ${#left_out[@]} = 0 ] || notes=" $python has no PyTorch that finds a GPU, so these parts have not run: ${left_out[*]}."
if [ ${#failed[@]} -gt 0 ] || [ ${#left_out[@]} -gt 0 ]; then
  echo "Verdict: failed${failed[*]:+ in ${failed[*]}; the logs are in ${out#"$root"/}}.$notes"
  exit 1
fi
echo "Verdict: passed${simulated:+ on a simulated GPU}.$notes"
