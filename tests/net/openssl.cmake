# What users are told if their hosts' OpenSSL forbids a handshake.
if(GOSSAMER_BUILD_TOOLS AND MPICC_mpich AND NOT GOSSAMER_SANITIZE)
  add_test(NAME openssl_policies COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_LIST_DIR}/test_openssl.py)
  set_tests_properties(openssl_policies PROPERTIES LABELS "processes;slow" TIMEOUT 300
    ENVIRONMENT "GOSSAMER_COMMAND=$<TARGET_FILE:gossamer_command>;MEMBERS_WORKER=$<TARGET_FILE:members_worker>")
endif()
