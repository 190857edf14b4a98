#!/usr/bin/env bash
# state_files.sh: runs state_files.py with packages that Debian has not.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../../scripts/environments.sh"

environment=$(with_torch torch==2.16.0 safetensors==0.8.0)
cd "$root/bindings/python" || exit
exec "$environment/bin/python" -B -m unittest tests.state_files
