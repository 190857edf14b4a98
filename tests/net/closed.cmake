# Other users stay out, however a job is started.
if(GOSSAMER_BUILD_TOOLS AND MPICC_mpich AND NOT GOSSAMER_SANITIZE)
  add_test(NAME closed_jobs COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_LIST_DIR}/test_closed.py)
  set_tests_properties(closed_jobs PROPERTIES LABELS "processes;slow" TIMEOUT 900 ENVIRONMENT
    "${GOSSAMER_MPI_ENVIRONMENT};GOSSAMER_COMMAND=$<TARGET_FILE:gossamer_command>;GOSSAMER_LIBRARY=$<TARGET_FILE:gossamer>")
endif()
