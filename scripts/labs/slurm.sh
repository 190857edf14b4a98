#!/usr/bin/env bash
# scripts/labs/slurm.sh
# Installs Slurm if it is missing, starts one of a single node that no network reaches, and tests under srun that ranks
# may die and newcomers join. Needs root.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case ${1:-} in '') ;; --help|-h) usage; exit ;; *) usage >&2; exit 2 ;; esac
"$root/scripts/install_deps.sh" slurmd slurmctld slurm-client munge
build release members_worker
/usr/bin/python3 -B "$root/tests/members/test_slurm.py"
