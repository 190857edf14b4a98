# The objects of the library: compiled once, and packed both into libgossamer and into gossamer_core. They are
# compiled in parts, since the parts differ in their options and in their precompiled headers.

# What every source that sees the library's internals is compiled with.
add_library(gossamer_internals INTERFACE)
target_include_directories(gossamer_internals INTERFACE ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/include)
target_link_libraries(gossamer_internals INTERFACE PkgConfig::HWLOC PkgConfig::HWY PkgConfig::PUGIXML Threads::Threads
  nlohmann_json::nlohmann_json ${CMAKE_DL_LIBS})
# Processors whose best instruction set is SSSE3 take the scalar kernels. One form of SVE serves all its processors.
set(unused_targets "HWY_SSSE3|HWY_SVE2|HWY_SVE_256|HWY_SVE2_128")
if(GOSSAMER_SANITIZE)
  string(APPEND unused_targets "|HWY_SSE4|HWY_AVX3|HWY_AVX3_DL")  # the tests of the optimised build run these
endif()
target_compile_definitions(gossamer_internals INTERFACE "HWY_DISABLED_TARGETS=(${unused_targets})")
if(GOSSAMER_ASSERTIONS)
  # Eigen and Boost would check each index, which changes the speed.
  target_compile_options(gossamer_internals INTERFACE -UNDEBUG -DEIGEN_NO_DEBUG -DBOOST_DISABLE_ASSERTS)
endif()

set(GOSSAMER_STANDARD_HEADERS algorithm array atomic chrono cmath cstring deque functional map memory mutex numeric
  optional span string vector)

set(gossamer_parts "")
macro(gossamer_part part)
  add_library(${part} OBJECT)
  target_link_libraries(${part} PRIVATE gossamer_internals Boost::headers Eigen3::Eigen gossamer_warnings)
  list(APPEND gossamer_parts ${part})
endmacro()

# Moves the sources whose paths match the pattern from `sources` to `taken`.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR}
  base/*.cpp net/*.cpp topology/*.cpp compress/*.cpp transport/*.cpp lib/*.cpp)
macro(gossamer_take pattern)
  set(taken ${sources})
  list(FILTER taken INCLUDE REGEX "${pattern}")
  list(FILTER sources EXCLUDE REGEX "${pattern}")
endmacro()

# Adds the remaining sources whose paths match the pattern to the part, as units of at most `files` sources. Each unit
# costs two seconds for the headers' templates, so small folders share a unit. No unit takes over half a minute, so that
# editing one file stays quick.
macro(gossamer_take_units part name pattern files)
  gossamer_take("${pattern}")
  gossamer_sources(${part} SOURCES ${taken} UNIT ${name} FILES ${files})
endmacro()

# Sources with options or large libraries of their own. round_trip.cpp has a header that excludes its neighbours', and
# the fuzzer replaces spare_memory.cpp.
gossamer_part(gossamer_singles)
gossamer_take("/(sums|hop_kernels|inner_product|gains|common_model|matrix_kernels|small_eigen|spectrum|round_trip|spare_memory)[.]cpp$")
target_sources(gossamer_singles PRIVATE ${taken})
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 13)
  gossamer_take("/nccl[.]cpp$")  # GCC 14.3 and 16.2 crash on this source within its unit
  target_sources(gossamer_singles PRIVATE ${taken})
endif()
gossamer_compile_quickly(gossamer_singles)
set_property(SOURCE compress/low_rank/small_eigen.cpp topology/spectrum.cpp PROPERTY COMPILE_OPTIONS "$<$<CONFIG:Release>:-O2>")
# GCC 12 warns wrongly about the work space of Eigen's solver.
set_property(SOURCE compress/low_rank/small_eigen.cpp APPEND PROPERTY COMPILE_OPTIONS
  "$<$<CXX_COMPILER_ID:GNU>:-Wno-maybe-uninitialized>")

# Loops that Highway compiles once for each instruction set.
gossamer_part(gossamer_kernels)
gossamer_take("^compress/")
set(codecs "")
set(kernels "")
foreach(source ${taken})
  file(STRINGS ${source} highway REGEX "^#include <hwy/foreach_target.h>" LIMIT_COUNT 1)
  if(highway)
    list(APPEND kernels ${source})
  else()
    list(APPEND codecs ${source})
  endif()
endforeach()
gossamer_sources(gossamer_kernels SOURCES ${kernels} UNIT compress FILES 10 HIGHWAY)

# What touches every element or every message.
gossamer_part(gossamer_hot)
gossamer_sources(gossamer_hot SOURCES ${codecs} UNIT compress FILES 32
  PRECOMPILE ${GOSSAMER_STANDARD_HEADERS} base/bytes.hpp base/spec.hpp)
gossamer_take("^transport/ucx/")
set(ucx_sources ${taken})
gossamer_take_units(gossamer_hot transport "^(base|transport)/" 40)

# The builds with and without UCX differ in this part alone.
gossamer_part(gossamer_ucx)
gossamer_take_includers(ucx_sources taken transport/ucx/library.hpp)
list(REMOVE_ITEM ucx_sources transport/ucx/absent.cpp)
if(UCX_FOUND)
  gossamer_sources(gossamer_ucx SOURCES ${taken})
  gossamer_reuse_headers(gossamer_ucx gossamer_hot)
  target_include_directories(gossamer_ucx SYSTEM PRIVATE ${UCX_INCLUDE_DIRS})
  # Programs of the build tree open the UCX whose headers were found.
  set(folders ${UCX_LIBRARY_DIRS})
  list(REMOVE_ITEM folders ${CMAKE_CXX_IMPLICIT_LINK_DIRECTORIES} "")
  list(APPEND CMAKE_BUILD_RPATH ${folders})
else()
  target_sources(gossamer_ucx PRIVATE transport/ucx/absent.cpp)
endif()

# What runs while a communicator is made, or waits for the network.
gossamer_part(gossamer_graphs)
gossamer_take_units(gossamer_graphs topology "^topology/" 60)
gossamer_reuse_headers(gossamer_graphs gossamer_hot)
target_compile_options(gossamer_graphs PRIVATE $<$<CONFIG:Release>:-O1>)
gossamer_part(gossamer_cold)
gossamer_sources(gossamer_cold SOURCES ${ucx_sources})
gossamer_take_units(gossamer_cold lib/membership/group "^lib/membership/group/" 40)
gossamer_take_units(gossamer_cold lib/membership "^(net|lib/bootstrap|lib/membership)/" 40)
gossamer_reuse_headers(gossamer_cold gossamer_hot)
target_compile_options(gossamer_cold PRIVATE $<$<CONFIG:Release>:-Og>)
target_include_directories(gossamer_cold SYSTEM PRIVATE ${LIBSSL_INCLUDE_DIRS})
if(PMIX_FOUND)
  target_include_directories(gossamer_cold SYSTEM PRIVATE ${PMIX_INCLUDE_DIRS})
  target_compile_definitions(gossamer_cold PRIVATE GOSSAMER_PMIX)
endif()

# The calls. -O3 would unroll and copy loops that are not hot. The few loops over elements are vectorised as under -O3,
# which needs their conditions moved out.
# gossamer_setup has what makes a communicator or changes its members, and needs the same headers.
gossamer_part(gossamer_calls)
gossamer_part(gossamer_setup)
gossamer_take_units(gossamer_calls lib/communicator "^lib/(communicator/(average/)?[^/]*|team/(team|team_call|byte_collectives)[.]cpp)$" 40)
gossamer_take_units(gossamer_setup lib/team "^lib/(config|team)/" 40)
gossamer_take_units(gossamer_setup lib/communicator/steps "^lib/communicator/steps/" 40)
gossamer_take_units(gossamer_calls lib/api "^lib/api/" 40)  # apart, since clang-tidy allows it more parameters
gossamer_take_units(gossamer_calls lib/tensor "^lib/(state|tensor)/" 40)
gossamer_take_units(gossamer_calls lib/checkpoint "^lib/checkpoint/" 40)
gossamer_take_units(gossamer_calls lib/outer "^lib/outer/" 40)
gossamer_take_units(gossamer_calls lib/comparison "^lib/comparison/" 40)
gossamer_take_units(gossamer_calls lib/pool "^lib/pool/" 40)
gossamer_take_units(gossamer_calls lib/plan "^lib/plan/" 40)
gossamer_sources(gossamer_calls SOURCES ${sources} UNIT lib FILES 32
  PRECOMPILE ${GOSSAMER_STANDARD_HEADERS} lib/communicator/communicator.hpp)
target_compile_options(gossamer_calls PRIVATE
  "$<$<CONFIG:Release>:-O2;$<$<CXX_COMPILER_ID:GNU>:-ftree-vectorize;-funswitch-loops;-fvect-cost-model=dynamic>>")
gossamer_reuse_headers(gossamer_setup gossamer_calls)
target_compile_options(gossamer_setup PRIVATE $<$<CONFIG:Release>:-Og>)
if(GOSSAMER_SANITIZE MATCHES fuzzer)  # These parts have the largest coroutines, and few parsers.
  target_compile_options(gossamer_calls PRIVATE -O0)
  target_compile_options(gossamer_setup PRIVATE -O0)
endif()

# Of a template that several objects have, the linker keeps the first copy. So the least optimised parts come last.
list(REMOVE_ITEM gossamer_parts gossamer_graphs gossamer_cold)
list(APPEND gossamer_parts gossamer_graphs gossamer_cold)

# With its internals reachable: what the tests and the gossamer command link. Never installed.
add_library(gossamer_core STATIC)
target_link_libraries(gossamer_core PUBLIC gossamer_internals PRIVATE ${gossamer_parts})

# For programs that link libgossamer.so or nothing of the library, and call fail() or sentence().
add_library(gossamer_errors STATIC EXCLUDE_FROM_ALL base/bytes.cpp base/error.cpp base/sentence.cpp)
target_include_directories(gossamer_errors PUBLIC ${PROJECT_SOURCE_DIR})
