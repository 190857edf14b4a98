#!/usr/bin/env bash
exec "$(dirname "$0")/figures/codec_speeds.sh" "$@"
