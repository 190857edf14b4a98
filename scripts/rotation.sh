#!/bin/sh
case ${1:-0} in all) set -- ;; [0-9]*) set -- --minutes 20 ;; --list) set -- --list ;; esac
exec "$(dirname "$0")/checks.py" "$@"
