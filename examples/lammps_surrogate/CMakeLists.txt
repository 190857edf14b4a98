# A neural potential trained inside a LAMMPS simulation. The program must use the same MPI as LAMMPS: Debian builds
# LAMMPS with Open MPI.
find_path(LAMMPS_INCLUDE_DIR lammps/library.h)
find_library(LAMMPS_LIBRARY lammps)
if(NOT (LAMMPS_INCLUDE_DIR AND LAMMPS_LIBRARY AND CLI11_FOUND AND TARGET mpi_openmpi))
  message(STATUS "lammps_surrogate is left out: it needs liblammps-dev, libcli11-dev and libopenmpi-dev")
  return()
endif()

# The program runs where it is built, and so may use the vector units of this machine. Not AVX-512: with AVX-512 GCC 12
# warns about its own intrinsics in every file that includes Eigen.
include(CheckCXXSourceRuns)
set(CMAKE_REQUIRED_FLAGS -march=x86-64-v3)
check_cxx_source_runs(
  "int main() { return __builtin_cpu_supports(\"avx2\") && __builtin_cpu_supports(\"fma\") ? 0 : 1; }"
  SURROGATE_HAS_AVX2)
unset(CMAKE_REQUIRED_FLAGS)

# The sources that the program and its test share.
add_library(surrogate_parts OBJECT)
gossamer_sources(surrogate_parts SOURCES adam.cpp archive.cpp dataset.cpp descriptors.cpp exchange.cpp mlp.cpp network.cpp
  recorder.cpp replica.cpp report.cpp sample_pool.cpp simulation.cpp)
target_include_directories(surrogate_parts PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} PRIVATE ${PROJECT_SOURCE_DIR})
target_include_directories(surrogate_parts SYSTEM PUBLIC ${LAMMPS_INCLUDE_DIR})
target_compile_definitions(surrogate_parts PUBLIC LAMMPS_SMALLBIG)
target_compile_options(surrogate_parts PUBLIC $<$<BOOL:${SURROGATE_HAS_AVX2}>:-march=x86-64-v3>)
target_link_libraries(surrogate_parts PUBLIC gossamer mpi_openmpi ${LAMMPS_LIBRARY} Eigen3::Eigen gossamer_warnings)

# --device
if(GOSSAMER_HAS_NVCC)
  find_package(CUDAToolkit QUIET)
endif()
if(TARGET CUDA::cublas)
  add_library(surrogate_kernels SHARED gpu/kernels.cu)
  target_include_directories(surrogate_kernels PRIVATE ${CMAKE_CURRENT_SOURCE_DIR} ${PROJECT_SOURCE_DIR})
  target_sources(surrogate_parts PRIVATE gpu/gpu_network.cpp)
  target_compile_definitions(surrogate_parts PUBLIC SURROGATE_GPU)
  target_link_libraries(surrogate_parts PUBLIC surrogate_kernels CUDA::cublas CUDA::cudart)
endif()

add_executable(lammps_surrogate main.cpp experiment.cpp settings.cpp)
set_property(SOURCE settings.cpp PROPERTY COMPILE_OPTIONS -O0)  # Optimising CLI11 would take half a minute.
target_link_libraries(lammps_surrogate PRIVATE surrogate_parts CLI11::CLI11)

add_executable(lammps_members members.cpp)
target_link_libraries(lammps_members PRIVATE surrogate_parts)

if(GOSSAMER_BUILD_TESTS)
  add_executable(surrogate_test surrogate_test.cpp)
  target_include_directories(surrogate_test SYSTEM PRIVATE ${DOCTEST_INCLUDE_DIR})
  target_link_libraries(surrogate_test PRIVATE surrogate_parts)
  add_mpi_test(surrogate openmpi 1 $<TARGET_FILE:surrogate_test>)
  add_mpi_test(surrogate openmpi 3 $<TARGET_FILE:surrogate_test> -tc=*unequal*)
  add_test(NAME surrogate_restart COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/restart_test.sh
    $<TARGET_FILE:lammps_surrogate> ${MPIRUN_openmpi} --oversubscribe -n 4)
  add_test(NAME surrogate_members COMMAND ${PROJECT_SOURCE_DIR}/tests/support/reserved_port.py
    ${CMAKE_CURRENT_SOURCE_DIR}/members.sh $<TARGET_FILE:lammps_members> ${CMAKE_CURRENT_BINARY_DIR}/members.svg)
  set(surrogate_tests surrogate_restart surrogate_members)
  if(TARGET gossamer_command)
    add_test(NAME surrogate_record COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/record_test.sh
      $<TARGET_FILE:lammps_surrogate> $<TARGET_FILE:gossamer_command> ${MPIRUN_openmpi} --oversubscribe -n 2)
    list(APPEND surrogate_tests surrogate_record)
  endif()
  if(TARGET CUDA::cublas)
    # With a simulated GPU.
    add_test(NAME surrogate_device COMMAND env LD_LIBRARY_PATH=${PROJECT_BINARY_DIR}/tests/fake_cuda
      ${CMAKE_CURRENT_SOURCE_DIR}/gpu/test.sh $<TARGET_FILE:lammps_surrogate> ${MPIRUN_openmpi} --oversubscribe -n 2)
    list(APPEND surrogate_tests surrogate_device)
  endif()
  set_tests_properties(${surrogate_tests} PROPERTIES LABELS "mpi;openmpi" TIMEOUT 300 PROCESSORS 2
    ENVIRONMENT "${GOSSAMER_MPI_ENVIRONMENT}")
  if(NOT GOSSAMER_SANITIZE AND NOT CMAKE_BUILD_TYPE STREQUAL Debug)
    add_test(NAME convergence.surrogate COMMAND ${PROJECT_SOURCE_DIR}/tests/convergence/surrogate.sh
      $<TARGET_FILE:lammps_surrogate> ${MPIRUN_openmpi} --oversubscribe -n 4)
    set_tests_properties(convergence.surrogate PROPERTIES LABELS "convergence;mpi;openmpi" TIMEOUT 1200 PROCESSORS 2
      ENVIRONMENT "${GOSSAMER_MPI_ENVIRONMENT}")
  endif()
endif()
