#!/usr/bin/env bash
exec "$(dirname "$0")/figures/small_calls.sh" "$@"
