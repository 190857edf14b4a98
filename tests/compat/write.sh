#!/bin/bash
# tests/compat/write.sh: saves states of this version, with the results that must follow, for later versions to open. To
# be run on the commit that is to be released if the format of saved states has changed since the last folder here.
set -euo pipefail
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../scripts/common.sh"
build release gossamer_tests
folder=$root/tests/compat/$(git -C "$root" rev-parse --short=7 HEAD)
GOSSAMER_WRITE_RELEASED=$folder "$root/build/release/tests/gossamer_tests" -tc="this version's states*" >"$logs/released.log"
echo "$folder"
