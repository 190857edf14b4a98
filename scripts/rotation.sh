#!/bin/sh
[ "${1:-}" != --list ] || exec "$(dirname "$0")/checks.py" --list
[ "${1:-}" != all ] || exec "$(dirname "$0")/checks.py"
exec "$(dirname "$0")/checks.py" --minutes 20
