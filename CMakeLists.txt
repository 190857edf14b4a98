cmake_minimum_required(VERSION 3.25)
project(gossamer VERSION 0.1.0 LANGUAGES C CXX
  DESCRIPTION "Compressed averaging of gradients between ranks, without a master")

if(PROJECT_IS_TOP_LEVEL)
  include(CTest)  # for its option BUILD_TESTING
endif()
include(CMakeDependentOption)
cmake_dependent_option(GOSSAMER_BUILD_TESTS "Build the tests" ${PROJECT_IS_TOP_LEVEL} BUILD_TESTING OFF)
option(GOSSAMER_BUILD_TOOLS "Build the gossamer command" ${PROJECT_IS_TOP_LEVEL})
option(GOSSAMER_BUILD_EXAMPLES "Build the examples" ${PROJECT_IS_TOP_LEVEL})
option(GOSSAMER_BUILD_BINDINGS "Build the adapters to MPI programs and to Fortran" ${PROJECT_IS_TOP_LEVEL})
option(GOSSAMER_WERROR "Treat warnings as errors" OFF)
set(GOSSAMER_SANITIZE "" CACHE STRING "Sanitizers to build with: address,undefined or thread")

if(NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES)
  set(CMAKE_BUILD_TYPE Release)
endif()
set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_C_STANDARD 99)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_CXX_VISIBILITY_PRESET hidden)
set(CMAKE_C_VISIBILITY_PRESET hidden)
set(CMAKE_VISIBILITY_INLINES_HIDDEN ON)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

list(APPEND CMAKE_MODULE_PATH ${PROJECT_SOURCE_DIR}/cmake)
include(GNUInstallDirs)
set(CMAKE_INSTALL_RPATH "$ORIGIN/../${CMAKE_INSTALL_LIBDIR}")
include(dependencies)
include(warnings)
if(GOSSAMER_BUILD_TESTS OR GOSSAMER_BUILD_TOOLS OR GOSSAMER_BUILD_EXAMPLES OR GOSSAMER_BUILD_BINDINGS)
  include(mpi_flavours)  # the library itself needs no MPI
endif()

# All of the library: compiled once, packed twice.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS
  base/*.cpp base/*.hpp topology/*.cpp topology/*.hpp compress/*.cpp compress/*.hpp transport/*.cpp transport/*.hpp
  lib/*.cpp lib/*.hpp)
add_library(gossamer_objects OBJECT ${sources})
# Ranks that add the same values must get the same bits, whatever their processors: no fused multiply-add.
set_property(SOURCE compress/kernels/sums.cpp APPEND PROPERTY COMPILE_OPTIONS -ffp-contract=off)
target_include_directories(gossamer_objects PUBLIC ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/include)
target_link_libraries(gossamer_objects
  PUBLIC PkgConfig::UCX PkgConfig::HWLOC PkgConfig::HWY Threads::Threads
  PRIVATE Boost::headers Eigen3::Eigen gossamer_warnings)
if(PMIX_FOUND)
  list(TRANSFORM PMIX_INCLUDE_DIRS PREPEND -isystem OUTPUT_VARIABLE pmix_headers)
  set_source_files_properties(lib/membership/pmix_store.cpp PROPERTIES COMPILE_DEFINITIONS GOSSAMER_PMIX
    COMPILE_OPTIONS "${pmix_headers}")
endif()
gossamer_build_facts(gossamer_objects)
# Parsing these headers would take a third of the time that the library takes to compile. -fpch-preprocess is for ccache.
target_precompile_headers(gossamer_objects PRIVATE <algorithm> <array> <atomic> <cmath> <cstring> <deque> <functional>
  <map> <memory> <mutex> <numeric> <optional> <span> <string> <vector>)
target_compile_options(gossamer_objects PRIVATE "$<$<CXX_COMPILER_ID:GNU>:-fpch-preprocess>")
# sums.cpp has options of its own. In the others GCC 12 then warns wrongly about strings that are joined.
set_property(SOURCE compress/kernels/sums.cpp lib/communicator/communicator.cpp lib/host/host_group.cpp
  lib/membership/rendezvous_root.cpp topology/graphs/auto.cpp topology/graphviz.cpp transport/ucx/own_settings.cpp
  PROPERTY SKIP_PRECOMPILE_HEADERS ON)
if(GOSSAMER_SANITIZE)
  # Two instruction sets instead of five: the kernels take most of the time to compile. The tests of the optimised build
  # run all five.
  target_compile_definitions(gossamer_objects PUBLIC
    "HWY_DISABLED_TARGETS=(HWY_SSSE3|HWY_SSE4|HWY_AVX3|HWY_AVX3_DL)")
endif()

# With its internals reachable: what the tests and the gossamer command link. Never installed.
add_library(gossamer_core STATIC)
target_link_libraries(gossamer_core PUBLIC gossamer_objects)

# What users link: nothing but goss_* visible, and no dependency in its interface.
add_library(gossamer SHARED)
add_library(gossamer::gossamer ALIAS gossamer)
# Until 1.0 a minor version may change the interface: what the SONAME, the symbols' version and the CMake package say.
set(interface ${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR})
configure_file(cmake/exports.map.in exports.map @ONLY)
set_target_properties(gossamer PROPERTIES VERSION ${PROJECT_VERSION} SOVERSION ${interface}
  LINK_DEPENDS ${PROJECT_BINARY_DIR}/exports.map)
if(SKBUILD)
  set_target_properties(gossamer PROPERTIES VERSION ${interface})  # a wheel has no symbolic links
endif()
target_include_directories(gossamer INTERFACE
  $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/include> $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>)
target_link_libraries(gossamer PRIVATE gossamer_objects)
target_link_options(gossamer PRIVATE
  LINKER:--version-script=${PROJECT_BINARY_DIR}/exports.map LINKER:--as-needed)

include(cuda_kernels)
include(xla_call)
include(install_rules)

if(GOSSAMER_BUILD_BINDINGS)
  add_subdirectory(bindings)
endif()
if(GOSSAMER_BUILD_TOOLS)
  add_subdirectory(tools)
endif()
if(GOSSAMER_BUILD_TESTS)
  add_subdirectory(tests)
endif()
if(GOSSAMER_BUILD_EXAMPLES)
  add_subdirectory(examples)
endif()
