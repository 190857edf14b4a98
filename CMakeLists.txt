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
option(GOSSAMER_BUILD_BINDINGS "Build the adapters to MPI programs" ${PROJECT_IS_TOP_LEVEL})
option(GOSSAMER_WERROR "Treat warnings as errors" OFF)
option(GOSSAMER_ASSERTIONS "Check the invariants of the library also in an optimised build" OFF)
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
list(PREPEND CMAKE_INSTALL_RPATH "$ORIGIN/../${CMAKE_INSTALL_LIBDIR}")  # An administrator may have set further folders.
include(dependencies)
include(floating_point)
include(warnings)
if(GOSSAMER_BUILD_TESTS OR GOSSAMER_BUILD_TOOLS OR GOSSAMER_BUILD_EXAMPLES OR GOSSAMER_BUILD_BINDINGS)
  include(mpi_flavours)  # the library itself needs no MPI
endif()

include(units)
include(library)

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
target_link_libraries(gossamer PRIVATE ${gossamer_parts} gossamer_internals)
target_link_options(gossamer PRIVATE
  LINKER:--version-script=${PROJECT_BINARY_DIR}/exports.map LINKER:--as-needed)

include(gossamer-fortran)
gossamer_declare_fortran(${PROJECT_SOURCE_DIR}/bindings/fortran)

include(cuda_kernels)
include(xla_call)
include(install_rules)

if(GOSSAMER_BUILD_BINDINGS)
  add_subdirectory(bindings)
endif()
if(GOSSAMER_BUILD_TOOLS OR GOSSAMER_BUILD_TESTS)
  add_subdirectory(tools/simulate)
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
