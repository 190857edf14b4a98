# The compiler for the examples that have kernels of their own. Sets GOSSAMER_HAS_NVCC. The library needs no such
# compiler: it contains its kernels as PTX (scripts/ptx.sh).
set(GOSSAMER_CUDA AUTO CACHE STRING "Build the examples for GPUs: ON, OFF, or AUTO for where there is nvcc 12 or later")
set_property(CACHE GOSSAMER_CUDA PROPERTY STRINGS AUTO ON OFF)
if(NOT GOSSAMER_CUDA OR (DEFINED GOSSAMER_BUILD_EXAMPLES AND NOT GOSSAMER_BUILD_EXAMPLES))
  return()
endif()

if(NOT CMAKE_CUDA_ARCHITECTURES AND NOT DEFINED ENV{CUDAARCHS})
  set(CMAKE_CUDA_ARCHITECTURES 75)  # with its PTX, which later GPUs can load
endif()
if(GOSSAMER_CUDA STREQUAL "AUTO")
  include(CheckLanguage)
  check_language(CUDA)
  if(NOT CMAKE_CUDA_COMPILER)
    return()
  endif()
  # enable_language() ends CMake if the compiler fails, so the version is read before.
  execute_process(COMMAND ${CMAKE_CUDA_COMPILER} --version OUTPUT_VARIABLE nvcc_says ERROR_QUIET)
  if(NOT nvcc_says MATCHES "release (1[2-9]|[2-9][0-9])[.]")
    message(STATUS "The examples for GPUs are left out: ${CMAKE_CUDA_COMPILER} is not nvcc 12 or later")
    return()
  endif()
endif()
enable_language(CUDA)
if(NOT CMAKE_CUDA20_STANDARD_COMPILE_OPTION)
  set(CMAKE_CUDA20_STANDARD_COMPILE_OPTION -std=c++20)  # which CMake 3.25 does not know for every nvcc
endif()
set(GOSSAMER_HAS_NVCC ON)
