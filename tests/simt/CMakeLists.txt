# CUDA for machines without a GPU: one simulated GPU for all tests. The libraries have the names that programs look for.
set(CMAKE_LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests/fake_cuda)
set(CMAKE_SHARED_LIBRARY_PREFIX "")
set(CMAKE_CXX_VISIBILITY_PRESET default)
# This folder first: its cuda_runtime.h stands in for the toolkit's.
include_directories(BEFORE ${CMAKE_CURRENT_SOURCE_DIR} ${PROJECT_SOURCE_DIR})
link_libraries(gossamer_warnings)

# The driver contains the library's kernels, compiled for the processor.
set(kernels ${PROJECT_SOURCE_DIR}/compress/cuda/kernels.cu)
set_property(SOURCE ${kernels} PROPERTY LANGUAGE CXX)
add_library(fake_cuda SHARED fake_driver.cpp fake_machine.cpp fake_modules.cpp simt.cpp ${kernels})
set_target_properties(fake_cuda PROPERTIES OUTPUT_NAME libcuda SUFFIX .so.1)

# For programs that were linked to the CUDA runtime and NCCL. The runtime's name has the toolkit's version.
string(REGEX REPLACE "[.].*" "" toolkit "${CMAKE_CUDA_COMPILER_VERSION}")
foreach(name cublas cudart nccl)
  add_library(fake_${name} SHARED fake_${name}.cpp)
  target_link_libraries(fake_${name} PRIVATE fake_cuda ${CMAKE_DL_LIBS})
endforeach()
set_target_properties(fake_nccl PROPERTIES OUTPUT_NAME libnccl SUFFIX .so.2)
foreach(name cublas cudart)
  set_target_properties(fake_${name} PROPERTIES OUTPUT_NAME lib${name} SUFFIX .so.${toolkit})
  # As in the toolkit, the symbols have a version that is named after the library.
  set(versions ${CMAKE_CURRENT_BINARY_DIR}/${name}.map)
  file(WRITE ${versions} "lib${name}.so.${toolkit} { global: *; };\n")
  target_link_options(fake_${name} PRIVATE -Wl,--version-script=${versions})
endforeach()

# tests/gpu/ preloads these libraries under PyTorch. Symbols without a version serve every version of the runtime.
add_library(fake_runtime SHARED fake_cudart.cpp)
target_link_libraries(fake_runtime PRIVATE fake_cuda ${CMAKE_DL_LIBS})
set_target_properties(fake_runtime PROPERTIES OUTPUT_NAME libfake_runtime)
add_library(fake_rocm SHARED fake_rocm.cpp)
target_compile_options(fake_rocm PRIVATE -O2)
target_link_libraries(fake_rocm PRIVATE ${CMAKE_DL_LIBS})
set_target_properties(fake_rocm PROPERTIES OUTPUT_NAME libamdhip64)
add_library(fake_hsa SHARED fake_hsa.cpp)
set_target_properties(fake_hsa PROPERTIES OUTPUT_NAME libhsa-runtime64 SUFFIX .so.1)
add_custom_target(simulated_gpu)
add_dependencies(simulated_gpu fake_nccl fake_runtime fake_rocm fake_hsa)

# The kernels of examples/lammps_surrogate.
set(surrogate ${PROJECT_SOURCE_DIR}/examples/lammps_surrogate)
set_property(SOURCE ${surrogate}/gpu/kernels.cu PROPERTY LANGUAGE CXX)
add_library(fake_surrogate_kernels SHARED ${surrogate}/gpu/kernels.cu)
target_include_directories(fake_surrogate_kernels PRIVATE ${surrogate})
target_link_libraries(fake_surrogate_kernels PRIVATE fake_cuda)
set_target_properties(fake_surrogate_kernels PROPERTIES OUTPUT_NAME libsurrogate_kernels)
