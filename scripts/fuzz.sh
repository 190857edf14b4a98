#!/usr/bin/env bash
exec "$(dirname "$0")/labs/fuzz.sh" "$@"
