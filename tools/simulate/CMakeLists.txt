# Simulated ranks, for `gossamer simulate` and for the tests. Never installed.
file(GLOB simulation_sources CONFIGURE_DEPENDS *.cpp)
add_library(gossamer_simulation STATIC ../perf/input.cpp)
gossamer_sources(gossamer_simulation SOURCES ${simulation_sources})
gossamer_reuse_headers(gossamer_simulation gossamer_calls)
target_link_libraries(gossamer_simulation PRIVATE Boost::headers)  # for the macros that the precompiled headers have
target_link_libraries(gossamer_simulation PUBLIC gossamer_core PRIVATE gossamer_warnings)
target_compile_options(gossamer_simulation PRIVATE $<$<CONFIG:Release>:-O1>)
