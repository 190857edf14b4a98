"""PyTorch's classes and libtorch.hpp on a GPU. scripts/gpu_check.sh runs these tests on a real GPU, and with --rehearse
on the simulated GPU of tests/simt."""
