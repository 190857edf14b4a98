#!/usr/bin/env bash
# tests/compat/checkpoints.sh [ARGUMENT…]: runs checkpoints.py with a PyTorch that has torch.distributed.checkpoint,
# which Debian's PyTorch has not. PYTHONPATH and GOSSAMER_LIBRARY choose the version of Gossamer.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../scripts/environments.sh"

environment=$(with_torch torch==2.16.0 safetensors==0.8.0)
# PyTorch must round alike on all processors, or a value may fall on another level of int8.
export MKL_CBWR=COMPATIBLE ATEN_CPU_CAPABILITY=default
exec "$environment/bin/python" -B "$root/tests/compat/checkpoints.py" "$@"
