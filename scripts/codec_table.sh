#!/usr/bin/env bash
exec "$(dirname "$0")/figures/codec_table.sh" "$@"
