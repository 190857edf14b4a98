#!/usr/bin/env bash
exec "$(dirname "$0")/figures/scale_tables.sh" "$@"
