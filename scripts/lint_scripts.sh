#!/usr/bin/env bash
# scripts/lint_scripts.sh
# Runs ruff on all Python files, mypy on the package and the tools, and shellcheck on the shell scripts. Prints nothing
# unless one of them finds something, and then exits with 1.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/environments.sh"

case ${1:-} in '') ;; --help|-h) usage; exit ;; *) usage >&2; exit 2 ;; esac
cd "$root"
require_tool shellcheck
tools=$(with_packages ruff==0.17.8 mypy==2.5.0)
failed=0
"$tools/bin/ruff" check --quiet . || failed=1
"$tools/bin/mypy" --no-error-summary bindings/python/gossamer bindings/python/gossamer_torch scripts/{checks,lint,times,units}.py || failed=1
git ls-files '*.sh' .ci/run scripts/labs/rdmalab | xargs shellcheck --severity=warning || failed=1
exit $failed
