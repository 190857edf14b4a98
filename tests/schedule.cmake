# Which tests run when, and beside which others.
#
# scripts/test.sh gives ctest two slots for each core. A test that computes takes two slots, and a test that mostly
# waits takes one. A test whose ranks spin, or which measures how soon ranks learn of a death, takes three: on two
# cores only a waiting test then runs beside it. Tests of three slots start first, so that the waiting tests fill the
# slot that is left.
string(JOIN "|" waiting abandon_test bootstrap_test calls_failure_test call_orders[.].* deadlock_test errors_test failure_detector_test ports_test rendezvous_test
  groups_process_test stalled_rank_process_test failure[.]hosts far members[.]hosts members[.]launchers members[.]nat)
string(JOIN "|" spinning failure_test gossip_failure_test fortran.* interposer[.].* laws_mpi[.].* every_topology[.].*
  members[.]churn members[.]simulator pairs[.].* rdma[.].* transport_mpi[.].* guest[.].* sessions[.].*)

# Slow, but in every .ci/run: the Python package with State, Outer and Group; what released versions have saved; pairs;
# members under simulated faults; solvers that feed PyTorch; strangers; orders of calls and some laws over MPI.
string(JOIN "|" core "python[.](gossamer|arrays|torch|members|founding|flushes|moments|training|weights|scripts|outer_scripts|outer_memory|gossip|waits|own_codecs|comparison|pool)"
  python[.]states python[.]ddp python[.]state_files released.* pairs.* members[.]simulator pool[.](stream|coupled_tutorial) closed_jobs
  pool[.]study_tutorial
  call_orders[.].*openmpi.* transport_mpi[.]laws[.]single[.]openmpi.*)

# A minute and more each.
string(JOIN "|" long crowd[.]one_by_one docs[.]contributing[.]extending docs[.]getting_started fetch_content
  gpu_check[.]rehearsal "laws_mpi[.](mpich|abi)[.]n[34]" laws_mpi[.]openmpi[.]n8 members[.]churn members[.]every_.*
  python[.]pytorch_own)

get_property(names DIRECTORY PROPERTY TESTS)
foreach(name ${names})
  if(name MATCHES "^(${slow})(_test)?$")
    set_property(TEST ${name} APPEND PROPERTY LABELS slow)
  endif()
  if(name MATCHES "^(${long})$")
    set_property(TEST ${name} APPEND PROPERTY LABELS long)
  endif()
  if(name MATCHES "^(${core})$")
    set_property(TEST ${name} APPEND PROPERTY LABELS core)
    get_test_property(${name} LABELS labels)
    if("mpi" IN_LIST labels AND NOT "slow" IN_LIST labels)  # The quick tests leave it out.
      set_property(TEST ${name} APPEND PROPERTY LABELS slow)
    endif()
  endif()
  # A test that this machine cannot run ends with 77. A skip within Python's unittest would look like a pass.
  set_property(TEST ${name} PROPERTY SKIP_RETURN_CODE 77)
  if(name STREQUAL python.torch)  # Debian's PyTorch is too old for one of its tests.
    set_property(TEST ${name} APPEND PROPERTY FAIL_REGULAR_EXPRESSION "OK [(]skipped=([2-9]|1[0-9])")
  else()
    set_property(TEST ${name} APPEND PROPERTY FAIL_REGULAR_EXPRESSION "OK [(]skipped=")
  endif()
  get_test_property(${name} TIMEOUT deadline)
  if(deadline AND CMAKE_CROSSCOMPILING)  # An emulator runs the test.
    math(EXPR deadline "5 * ${deadline}")
    set_tests_properties(${name} PROPERTIES TIMEOUT ${deadline})
  endif()
  get_test_property(${name} LABELS labels)
  if(name MATCHES "^(${spinning})$")
    set_tests_properties(${name} PROPERTIES PROCESSORS 3 COST 3)
  elseif(name MATCHES "^(${waiting})$")
    set_tests_properties(${name} PROPERTIES PROCESSORS 1 COST 2)
  elseif("slow" IN_LIST labels)
    set_tests_properties(${name} PROPERTIES PROCESSORS 2 COST 1)
  else()
    set_tests_properties(${name} PROPERTIES PROCESSORS 2)
  endif()
endforeach()

# What scripts/test.sh quick builds: all but the examples, the trainings and the programs of slow tests.
add_custom_target(quick)
get_property(folders DIRECTORY ${PROJECT_SOURCE_DIR} PROPERTY SUBDIRECTORIES)  # examples/ is added after tests/
foreach(folder ${PROJECT_SOURCE_DIR} ${folders} simt ${members_simulator_folder})
  get_property(targets DIRECTORY ${folder} PROPERTY BUILDSYSTEM_TARGETS)
  list(FILTER targets EXCLUDE REGEX
    "^(quick|gossamer_tests|golden_tests|slow_cases|crowd|laws.*|failure_hosts|members_worker.*|rdma_.*|survivors.*|mpi_conformance|transport_mpi.*|guest.*|sessions.*|fresh_pages.*|pool_.*|(.*_c99|cpp17)[.](openmpi|mpich)|Experimental.*|Nightly.*|Continuous.*)$")
  if(targets)
    add_dependencies(quick ${targets})
  endif()
endforeach()
if(TARGET laws_mpi.openmpi)
  add_dependencies(quick laws_mpi.openmpi)
endif()

# What the presets asan and tsan build.
add_custom_target(sanitized)
add_dependencies(sanitized gossamer_tests failure_hosts laws_far members_worker)
if(TARGET members_worker_refused)
  add_dependencies(sanitized members_worker_refused)
endif()
if(TARGET members_simulator)
  add_dependencies(sanitized members_simulator)
endif()
