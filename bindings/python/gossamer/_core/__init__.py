"""The C library as Python objects. Nothing here knows a framework for training."""
