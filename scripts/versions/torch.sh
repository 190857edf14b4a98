#!/usr/bin/env bash
# scripts/versions/torch.sh [quick]
# Tests the Python module with several versions of PyTorch: Debian's and some of PyPI's, which it installs into
# build/versions; quick: fewer tests, with Debian's and the newest. Prints a row of a Markdown table for each. Exit
# status 1 if one has failed.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

folder=$root/build/versions
requirements=(torch==2.0.1 torch==2.9.1 torch)  # the last one is the newest
tests=(tests.test_torch tests.test_members)
case ${1:-} in
  quick)
    requirements=(torch)
    tests=(tests.test_torch.{Parameters,States,OuterSteps,Backend,Reconfigure} # with one training only
      tests.test_members.Groups.test_a_newcomer_has_the_model_the_moments_and_the_schedule)
    ;;
  "") ;;
  *) sed -n '2,5s/^# //p' "$0"; exit 2 ;;
esac

# without_cuda FOLDER: PyTorch's wheels for Linux want CUDA's libraries, 3 GB for each version, in order to be loaded.
# Puts a library beside PyTorch's own that has all their names, and whose functions return cudaErrorNoDevice.
without_cuda() (
  cd "$1" || exit
  nm -D --undefined-only ./*.so | sed -nE 's/^ *U (_*(cu|nccl|nv)[A-Za-z0-9_]*(@.*)?)$/\1/p' | sort -u >no_cuda.names
  sed 's/@.*//; s/.*/int &(void) { return 100; }/' no_cuda.names | sort -u >no_cuda.c
  awk -F@ 'NF == 2 { names[$2] = names[$2] $1 "; " } END { for (v in names) print v " { " names[v] "};" }' \
    no_cuda.names >no_cuda.map
  cc -w -shared -fPIC -fno-builtin -Wl,--version-script=no_cuda.map -o no_cuda.library no_cuda.c
  objdump -p ./*.so | sed -nE 's/^ *NEEDED *(lib(cu|nccl|nv).*)/\1/p' | sort -u |
    while read -r name; do [ -e "$name" ] || ln -s no_cuda.library "$name"; done
)

# installed ENVIRONMENT REQUIREMENT: whether it has the newest version that is wanted.
installed() {
  [ -e "$1/complete" ] &&
    ! "$1/bin/pip" install --dry-run --no-deps --upgrade "$2" 2>/dev/null | grep -q '^Would install'
}

# install ENVIRONMENT REQUIREMENT
install() {
  local numpy=numpy
  [[ $2 != torch==2.0* ]] || numpy='numpy<2'
  rm -rf "$1" &&
    /usr/bin/python3 -m venv "$1" &&
    "$1/bin/pip" install --no-deps "$2" &&
    "$1/bin/pip" install "$numpy" filelock typing-extensions sympy networkx jinja2 fsspec &&
    without_cuda "$("$1/bin/python" -c 'import sysconfig; print(sysconfig.get_path("platlib"))')/torch/lib" &&
    touch "$1/complete"
}

# row PYTHON LOG: runs the tests with this Python, and prints its row.
row() {
  local log=$logs/$2 version outcome=passed
  version=$("$1" -c 'import torch; print("PyTorch", torch.__version__.partition("+")[0])' 2>"$log") ||
    version="PyTorch of $1"
  (cd "$root/bindings/python" && "$1" -B -m unittest "${tests[@]}") >>"$log" 2>&1 ||
    outcome="failed: $(sed -nE 's/^(ERROR|FAIL): ([a-z_A-Z]*).*/\2/p' "$log" | sort -u | paste -sd ' ') (build/logs/$2)"
  echo "| $version | $outcome |"
  [ "$outcome" = passed ]
}

build release gossamer
export GOSSAMER_LIBRARY=$root/build/release/libgossamer.so
failed=0
row /usr/bin/python3 torch-debian.log || failed=1
for requirement in "${requirements[@]}"; do
  environment=$folder/$requirement
  installed "$environment" "$requirement" ||
    quietly "install-$requirement.log" "Installing $requirement" install "$environment" "$requirement"
  row "$environment/bin/python" "$requirement.log" || failed=1
done
exit "$failed"
