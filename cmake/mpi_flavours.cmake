# Programs against one MPI flavour each: openmpi, mpich, or abi, the standard ABI of MPI 5. CMake's FindMPI knows one MPI
# per build tree; the library serves all, so all must be built and tested side by side where they are installed under
# Debian's names. Every flavour found becomes a target mpi_<flavour>, and its launcher is MPIRUN_<flavour>.
set(GOSSAMER_MPI_FLAVOURS "")

# Compile and link arguments of one flavour's C compiler wrapper. They suit C++ too: the C interface is all we call.
function(gossamer_add_mpi flavour wrapper)
  execute_process(COMMAND ${wrapper} -show OUTPUT_VARIABLE link COMMAND_ERROR_IS_FATAL ANY)
  separate_arguments(link UNIX_COMMAND "${link}")
  set(folders ${link})
  set(definitions ${link})
  list(FILTER folders INCLUDE REGEX "^-I.")
  list(TRANSFORM folders REPLACE "^-I" "")
  list(FILTER definitions INCLUDE REGEX "^-D.")
  list(FILTER link INCLUDE REGEX "^(-L|-l|-Wl,)")
  list(FILTER link EXCLUDE REGEX "[$]")  # Intel MPI 2021.19 prints the run path "$:$/..", which Ninja cannot parse.
  add_library(mpi_${flavour} INTERFACE)
  target_include_directories(mpi_${flavour} SYSTEM INTERFACE ${folders})
  target_compile_definitions(mpi_${flavour} INTERFACE ${definitions})
  target_link_libraries(mpi_${flavour} INTERFACE ${link})
  set(GOSSAMER_MPI_FLAVOURS ${GOSSAMER_MPI_FLAVOURS} ${flavour} PARENT_SCOPE)
endfunction()

# MPI_C_COMPILER and CMAKE_DISABLE_FIND_PACKAGE_MPI say to every CMake project which MPI to take, and to take none.
if(NOT MPI_C_COMPILER AND NOT CMAKE_DISABLE_FIND_PACKAGE_MPI)
  foreach(flavour openmpi mpich abi)
    find_program(MPICC_${flavour} mpicc.${flavour})
    find_program(MPIRUN_${flavour} mpirun.${flavour})
    if(MPICC_${flavour} AND MPIRUN_${flavour})
      gossamer_add_mpi(${flavour} ${MPICC_${flavour}})
    endif()
  endforeach()
endif()

# Elsewhere than on Debian the one that CMake finds. Other MPIs count as mpich, whose binary interface most share.
if(NOT GOSSAMER_MPI_FLAVOURS)
  find_package(MPI QUIET COMPONENTS C)
  if(MPI_C_FOUND)
    include(CheckSymbolExists)
    set(CMAKE_REQUIRED_LIBRARIES MPI::MPI_C)
    check_symbol_exists(OPEN_MPI mpi.h GOSSAMER_OPEN_MPI)
    unset(CMAKE_REQUIRED_LIBRARIES)
    set(GOSSAMER_MPI_FLAVOURS mpich)
    if("mpi_abi" IN_LIST MPI_C_LIB_NAMES)
      set(GOSSAMER_MPI_FLAVOURS abi)
    elseif(GOSSAMER_OPEN_MPI)
      set(GOSSAMER_MPI_FLAVOURS openmpi)
    endif()
    set(MPIRUN_${GOSSAMER_MPI_FLAVOURS} ${MPIEXEC_EXECUTABLE})
    add_library(mpi_${GOSSAMER_MPI_FLAVOURS} INTERFACE)
    target_link_libraries(mpi_${GOSSAMER_MPI_FLAVOURS} INTERFACE MPI::MPI_C)
    # An MPI that offers the standard ABI beside its own has a second wrapper.
    if(EXISTS "${MPI_C_COMPILER}_abi")
      set(MPIRUN_abi ${MPIEXEC_EXECUTABLE})
      gossamer_add_mpi(abi ${MPI_C_COMPILER}_abi)
    endif()
  endif()
endif()

foreach(flavour ${GOSSAMER_MPI_FLAVOURS})
  target_compile_definitions(mpi_${flavour} INTERFACE OMPI_SKIP_MPICXX MPICH_SKIP_MPICXX)
endforeach()
if(GOSSAMER_MPI_FLAVOURS)
  message(STATUS "Programs with MPI are built for: ${GOSSAMER_MPI_FLAVOURS}")
else()
  message(STATUS "Programs with MPI are left out: no MPI was found")
endif()

# add_mpi_program(<name> <source> <flavour>): the executable <name>.<flavour>, linked to libgossamer and that MPI.
function(add_mpi_program name source flavour)
  set(target ${name}.${flavour})
  add_executable(${target} ${source})
  target_link_libraries(${target} PRIVATE gossamer mpi_${flavour} gossamer_warnings)
endfunction()

# Ranks share the machine's cores, so they yield when idle; a machine's only user may be root.
set(GOSSAMER_MPI_ENVIRONMENT OMPI_ALLOW_RUN_AS_ROOT=1 OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1 OMPI_MCA_mpi_yield_when_idle=1
  OMPI_MCA_btl_base_warn_component_unused=0)

# add_mpi_test(<name> <flavour> <ranks> <command…>): a ctest that runs the command under that flavour's mpirun.
function(add_mpi_test name flavour ranks)
  set(test ${name}.${flavour}.n${ranks})
  set(oversubscribe "")
  if(flavour STREQUAL openmpi)
    set(oversubscribe --oversubscribe)
  endif()
  add_test(NAME ${test} COMMAND ${MPIRUN_${flavour}} ${oversubscribe} -n ${ranks} ${ARGN})
  set_tests_properties(${test} PROPERTIES LABELS "mpi;${flavour}" TIMEOUT 300 PROCESSORS 2
    ENVIRONMENT "${GOSSAMER_MPI_ENVIRONMENT}")
endfunction()
