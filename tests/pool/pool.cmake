# Pools: ranks of several languages, streams, and threads. The files *_test.cpp need no lines here.
if(GOSSAMER_SANITIZE)
  return()
endif()

foreach(flavour ${GOSSAMER_MPI_FLAVOURS})
  if(MPIRUN_${flavour} MATCHES "mpirun[.](openmpi|mpich)$")
    add_test(NAME pool.languages.${flavour}
      COMMAND ${CMAKE_CURRENT_LIST_DIR}/languages.sh ${flavour} $<TARGET_FILE:gossamer>)
    set_tests_properties(pool.languages.${flavour} PROPERTIES LABELS "mpi;${flavour};slow" TIMEOUT 400 PROCESSORS 2
      SKIP_RETURN_CODE 77 ENVIRONMENT "${GOSSAMER_MPI_ENVIRONMENT}")
  endif()
endforeach()
