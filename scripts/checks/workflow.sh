#!/usr/bin/env bash
# scripts/checks/workflow.sh
# Checks the workflow for GitHub by actionlint, which it takes from conda-forge. Prints nothing unless something is wrong.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

case ${1:-} in '') ;; --help|-h) usage; exit ;; *) usage >&2; exit 2 ;; esac
require_tool shellcheck  # to which actionlint hands the workflow's commands
tools=$(with_conda actionlint)
cd "$root"
"$tools/bin/actionlint" .github/workflows/*.yml
