#!/usr/bin/env bash
exec "$(dirname "$0")/labs/check_simulator.sh" "$@"
