# The program of docs/tutorials/simulation.md, with the first MPI that was found.
if(NOT GOSSAMER_MPI_FLAVOURS)
  return()
endif()
list(GET GOSSAMER_MPI_FLAVOURS 0 flavour)
add_mpi_program(surrogate main.c ${flavour})
target_sources(surrogate.${flavour} PRIVATE checkpoint.c network.c rod.c)
target_link_libraries(surrogate.${flavour} PRIVATE m)

if(GOSSAMER_BUILD_TESTS AND NOT GOSSAMER_SANITIZE)
  add_test(NAME tutorials.simulation
    COMMAND ${PROJECT_SOURCE_DIR}/tests/tutorials/simulation.sh ${MPIRUN_${flavour}}
      $<TARGET_FILE:surrogate.${flavour}>)
  set_tests_properties(tutorials.simulation PROPERTIES LABELS "docs;mpi" TIMEOUT 120 PROCESSORS 2
    ENVIRONMENT "${GOSSAMER_MPI_ENVIRONMENT};OMPI_MCA_rmaps_base_oversubscribe=1")
endif()
