# What the library needs. A missing package ends the configuration with the name of the Debian package that has it.
function(gossamer_require found package)
  if(NOT ${found})
    message(FATAL_ERROR "${package} is missing. scripts/install_deps.sh installs everything that is. ${ARGN}")
  endif()
endfunction()

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)

# Only UCX's headers are needed: the library is opened at run time.
set(GOSSAMER_UCX AUTO CACHE STRING "Build the transport ucx and RDMA: ON, OFF, or AUTO for where UCX's headers are")
set_property(CACHE GOSSAMER_UCX PROPERTY STRINGS AUTO ON OFF)
if(GOSSAMER_UCX)
  pkg_check_modules(UCX ucx)
else()
  set(UCX_FOUND NO)
endif()
if(GOSSAMER_UCX AND NOT GOSSAMER_UCX STREQUAL "AUTO")
  gossamer_require(UCX_FOUND libucx-dev "-DGOSSAMER_UCX=OFF builds without UCX.")
elseif(NOT UCX_FOUND)
  message(STATUS "UCX is left out: RDMA then needs transport=mpi")
endif()

pkg_check_modules(HWLOC IMPORTED_TARGET hwloc)
gossamer_require(HWLOC_FOUND libhwloc-dev)
pkg_check_modules(HWY IMPORTED_TARGET libhwy)
gossamer_require(HWY_FOUND libhwy-dev)
pkg_check_modules(PUGIXML IMPORTED_TARGET pugixml)
gossamer_require(PUGIXML_FOUND libpugixml-dev)
pkg_check_modules(PMIX pmix)  # only its header, and only if it is there: the library is opened at run time
find_package(Boost QUIET)
gossamer_require(Boost_FOUND libboost-graph-dev)
find_package(Eigen3 QUIET NO_MODULE)
gossamer_require(Eigen3_FOUND libeigen3-dev)

if(GOSSAMER_BUILD_TESTS)
  find_path(DOCTEST_INCLUDE_DIR doctest/doctest.h)
  find_path(NLOHMANN_JSON_INCLUDE_DIR nlohmann/json.hpp)
  find_library(LAPACK_LIBRARY NAMES lapack openblas)
  find_program(LOCALEDEF localedef)
  find_path(LOCALE_SOURCES tr_TR PATHS /usr/share/i18n/locales)
  if(NOT (UCX_FOUND AND DOCTEST_INCLUDE_DIR AND NLOHMANN_JSON_INCLUDE_DIR AND LAPACK_LIBRARY AND LOCALEDEF
      AND LOCALE_SOURCES))
    message(WARNING "The tests are left out: they need UCX, doctest, nlohmann-json, LAPACK and the sources of locales. "
      "scripts/install_deps.sh installs everything; -DBUILD_TESTING=OFF says that you want none.")
    set(GOSSAMER_BUILD_TESTS OFF)
  endif()
endif()
find_package(CLI11 QUIET)  # not required for examples and convergence tests, which are left out without it
if(GOSSAMER_BUILD_TOOLS)
  gossamer_require(CLI11_FOUND libcli11-dev "-DGOSSAMER_BUILD_TOOLS=OFF leaves out the gossamer command.")
endif()
