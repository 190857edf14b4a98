#!/usr/bin/env bash
# short_trainings.sh LIBRARY [OPTION…]: runs short_trainings.py, which needs a newer PyTorch than Debian has.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../scripts/environments.sh"

python=$(with_torch torch==2.16.0)/bin/python || exit 77
export GOSSAMER_LIBRARY=$1 PYTHONPATH=$root/bindings/python
exec "$python" -B "$root/tests/convergence/short_trainings.py" "${@:2}"
