"""For scripts that were written for Horovod (docs/horovod.md):

import gossamer.horovod.torch as hvd
import gossamer.horovod.keras as hvd
"""
