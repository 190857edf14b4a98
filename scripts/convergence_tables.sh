#!/usr/bin/env bash
exec "$(dirname "$0")/figures/convergence_tables.sh" "$@"
