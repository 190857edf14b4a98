# The gossamer command, and one program for each MPI, by which `perf --against mpi` replaces the command. All of them
# link the library statically, because they use its internals. scripts/gpu_check.sh compiles gpu_check/.
file(GLOB_RECURSE tool_sources CONFIGURE_DEPENDS *.cpp)
list(FILTER tool_sources EXCLUDE REGEX "/(rival_[a-z]+|gpu_check/(gpu_check|bits|bits_largest|speed))[.]cpp$")
list(FILTER tool_sources EXCLUDE REGEX "/tools/(main[.]cpp|(simulate|gradient_files)/[^/]*)$")
add_library(gossamer_tool OBJECT main.cpp)
set(perf_sources ${tool_sources})
list(FILTER perf_sources INCLUDE REGEX "/tools/perf/")
list(FILTER tool_sources EXCLUDE REGEX "/tools/perf/")
gossamer_sources(gossamer_tool SOURCES ${perf_sources})
gossamer_sources(gossamer_tool SOURCES ${tool_sources} UNIT tools)
gossamer_reuse_headers(gossamer_tool gossamer_calls)
target_link_libraries(gossamer_tool PRIVATE Boost::headers)  # for the macros that the precompiled headers have
target_compile_options(gossamer_tool PRIVATE $<$<CONFIG:Release>:-Og>)  # what the command times is in the library
target_link_libraries(gossamer_tool PUBLIC gossamer_simulation gossamer_gradient_files PRIVATE CLI11::CLI11 gossamer_warnings)
target_compile_definitions(gossamer_tool PRIVATE GOSSAMER_LIBRARIES="../${CMAKE_INSTALL_LIBDIR}/gossamer")
gossamer_build_facts(gossamer_tool)
# main.cpp only reads the command line, and optimising CLI11 would take half a minute.
set_source_files_properties(main.cpp PROPERTIES COMPILE_OPTIONS -O0 SKIP_PRECOMPILE_HEADERS ON)

add_executable(gossamer_command perf/rival_exec.cpp)
set_target_properties(gossamer_command PROPERTIES OUTPUT_NAME gossamer)
target_link_libraries(gossamer_command PRIVATE gossamer_tool gossamer_warnings)
if(SKBUILD)
  install(TARGETS gossamer_command RUNTIME DESTINATION ${SKBUILD_SCRIPTS_DIR})
elseif(GOSSAMER_INSTALL)
  install(TARGETS gossamer_command)
endif()

# Manual pages, where help2man is: they say what --help says.
find_program(HELP2MAN help2man)
if(HELP2MAN AND GOSSAMER_INSTALL AND NOT CMAKE_CROSSCOMPILING AND NOT GOSSAMER_SANITIZE AND NOT SKBUILD)
  set(manual ${CMAKE_CURRENT_BINARY_DIR}/man)
  add_custom_command(TARGET gossamer_command POST_BUILD VERBATIM
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/man.sh $<TARGET_FILE:gossamer_command> ${manual})
  install(DIRECTORY ${manual}/ DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
endif()

set(rivals ${GOSSAMER_MPI_FLAVOURS})
list(REMOVE_ITEM rivals abi)  # the command chooses by the launcher, which is the same for both interfaces of an MPI
foreach(flavour ${rivals})
  set(program gossamer-perf-${flavour})
  add_executable(${program} perf/rival_mpi.cpp)
  target_link_libraries(${program} PRIVATE gossamer_tool mpi_${flavour} gossamer_warnings)
  if(GOSSAMER_INSTALL)
    install(TARGETS ${program})
  endif()
endforeach()
