# The Fortran modules: their calls, the flags of their users, and fpm.
add_test(NAME fortran COMMAND ${with_master_port} ${CMAKE_CURRENT_LIST_DIR}/fortran_check.sh $<TARGET_FILE:gossamer>)
add_test(NAME fortran.flags
  COMMAND ${with_master_port} ${CMAKE_CURRENT_LIST_DIR}/fortran_flags_check.sh $<TARGET_FILE:gossamer>)
add_test(NAME fortran.fpm COMMAND ${PROJECT_SOURCE_DIR}/tests/install/fpm/check.sh $<TARGET_FILE:gossamer>)
set_tests_properties(fortran fortran.flags fortran.fpm PROPERTIES LABELS mpi TIMEOUT 900
  ENVIRONMENT "${GOSSAMER_MPI_ENVIRONMENT}")
set_property(TEST fortran.flags fortran.fpm APPEND PROPERTY LABELS slow)

# C, Fortran and Python under the same configurations.
add_executable(settings_in_c ${CMAKE_CURRENT_LIST_DIR}/settings.c)
target_link_libraries(settings_in_c PRIVATE gossamer gossamer_warnings)
add_test(NAME same_settings
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_LIST_DIR}/settings_check.py $<TARGET_FILE:settings_in_c>)
set_tests_properties(same_settings PROPERTIES LABELS python TIMEOUT 300
  ENVIRONMENT "GOSSAMER_LIBRARY=$<TARGET_FILE:gossamer>;PYTHONPATH=${PROJECT_SOURCE_DIR}/bindings/python")
