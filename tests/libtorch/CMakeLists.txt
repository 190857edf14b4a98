# Programs with libtorch.hpp, which scripts/versions/libtorch.sh builds and runs. They are too slow to compile for the
# default build, but scripts/lint.sh checks them as soon as the build knows a LibTorch.
set(GOSSAMER_LIBTORCH_DIR "" CACHE PATH "For the tests of libtorch.hpp: the folder of PyTorch's package torch")
set(config ${GOSSAMER_LIBTORCH_DIR}/share/cmake/Torch/TorchConfig.cmake)
if(NOT GOSSAMER_LIBTORCH_DIR OR NOT EXISTS ${config})
  return()
endif()

# For PyPI's packages find_package(Torch) wants a CUDA toolkit. These tests take only the part for processors.
file(READ ${config} text)
string(REGEX MATCH "_GLIBCXX_USE_CXX11_ABI=[01]" abi "${text}")
set(CMAKE_CXX_STANDARD 17)
if(text MATCHES "cxx_std_20|CXX_STANDARD 20")
  set(CMAKE_CXX_STANDARD 20)
endif()
add_library(libtorch INTERFACE IMPORTED)
target_include_directories(libtorch INTERFACE
  ${GOSSAMER_LIBTORCH_DIR}/include ${GOSSAMER_LIBTORCH_DIR}/include/torch/csrc/api/include)
target_compile_definitions(libtorch INTERFACE ${abi})
target_compile_options(libtorch INTERFACE -O0)
target_link_libraries(libtorch INTERFACE
  ${GOSSAMER_LIBTORCH_DIR}/lib/libtorch_cpu.so ${GOSSAMER_LIBTORCH_DIR}/lib/libc10.so)

# scripts/gpu_check.sh compiles this library by itself. scripts/lint.sh needs the target.
add_library(libtorch_gpu MODULE EXCLUDE_FROM_ALL libtorch_gpu.cpp)
target_link_libraries(libtorch_gpu PRIVATE gossamer libtorch gossamer_warnings)
if(NOT GOSSAMER_MPI_FLAVOURS)
  return()
endif()

list(GET GOSSAMER_MPI_FLAVOURS 0 flavour)
add_executable(libtorch_replica EXCLUDE_FROM_ALL replica.cpp)
add_executable(libtorch_surrogate EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/examples/libtorch_surrogate.cpp)
foreach(program libtorch_replica libtorch_surrogate)
  target_link_libraries(${program} PRIVATE gossamer libtorch mpi_${flavour} gossamer_warnings)
endforeach()

add_custom_target(check_libtorch
  COMMAND ${CMAKE_COMMAND} -E env ${GOSSAMER_MPI_ENVIRONMENT} OMPI_MCA_rmaps_base_oversubscribe=1 OMP_NUM_THREADS=1
    /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/check.py ${MPIRUN_${flavour}}
  DEPENDS libtorch_replica libtorch_surrogate VERBATIM)
