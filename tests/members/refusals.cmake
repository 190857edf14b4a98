# The system refuses a member a thread, an allocation or a descriptor. The long tests try every request: the threads and
# descriptors of each role, and the allocations of one member. Each of these 5,000 trials makes its own TLS handshakes,
# which take half of the time where the host's OpenSSL prefers P-384.
add_executable(members_worker_refused members/refused_worker.cpp members/refusals.cpp)
target_include_directories(members_worker_refused PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(members_worker_refused PRIVATE gossamer gossamer_warnings ${CMAKE_DL_LIBS})
set(refusals /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/members/test_refusals.py)
add_test(NAME members.refusals COMMAND ${refusals} --sample 8)
set(names members.refusals)
if(GOSSAMER_SANITIZE)
  # The worker's operator new takes memory from malloc(). Without memory, MessageMemory leaks its blocks on purpose.
  set_property(TEST members.refusals PROPERTY ENVIRONMENT_MODIFICATION
    ASAN_OPTIONS=string_append::alloc_dealloc_mismatch=0:detect_leaks=0)
else()
  add_test(NAME members.every_descriptor COMMAND ${refusals} --resources thread descriptor)
  add_test(NAME members.every_allocation COMMAND ${refusals} --resources allocation --roles proposer --nodes auto)
  list(APPEND names members.every_descriptor members.every_allocation)
  if(UCX_FOUND)
    add_test(NAME members.refused_start
      COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/members/test_refused_start.py)
    list(APPEND names members.refused_start)
  endif()
endif()
set_tests_properties(${names} PROPERTIES
  LABELS "processes;slow" TIMEOUT 1800 ENVIRONMENT MEMBERS_WORKER=$<TARGET_FILE:members_worker>)
if(NOT GOSSAMER_SANITIZE)
  set_tests_properties(members.every_allocation PROPERTIES TIMEOUT 5400)
endif()
