# The Fortran modules: their calls, the flags of their users, and fpm.
add_test(NAME fortran COMMAND ${with_master_port} ${CMAKE_CURRENT_LIST_DIR}/fortran_check.sh $<TARGET_FILE:gossamer>)
add_test(NAME fortran.flags
  COMMAND ${with_master_port} ${CMAKE_CURRENT_LIST_DIR}/fortran_flags_check.sh $<TARGET_FILE:gossamer>)
add_test(NAME fortran.fpm COMMAND ${PROJECT_SOURCE_DIR}/tests/install/fpm/check.sh $<TARGET_FILE:gossamer>)
set_tests_properties(fortran fortran.flags fortran.fpm PROPERTIES LABELS mpi TIMEOUT 900
  ENVIRONMENT "${GOSSAMER_MPI_ENVIRONMENT}")
set_property(TEST fortran.flags fortran.fpm APPEND PROPERTY LABELS slow)
