# Unity builds: the sources of a folder are compiled together, in units of a few files. Parsing the headers and
# instantiating their templates takes most of a file's time, and a unit does both once. CMake's own UNITY_BUILD writes
# absolute paths, which keep checkouts from sharing objects by ccache, and cannot join sources that use Highway.

# Writes the unit `name`, which includes the given sources, and adds it to the target.
function(gossamer_add_unit target name highway)
  set(includes "")
  foreach(source ${ARGN})
    file(RELATIVE_PATH source ${PROJECT_SOURCE_DIR} ${source})
    string(APPEND includes "#include \"${source}\"\n")
  endforeach()
  if(highway)
    # Highway includes the file that HWY_TARGET_INCLUDE names once for each instruction set. Each source names itself.
    set(again "#undef HWY_TARGET_INCLUDE\n#define HWY_TARGET_INCLUDE \"${name}.cpp\"\n")
    set(includes "${again}#include <hwy/foreach_target.h>\n${includes}${again}")
    target_include_directories(${target} PRIVATE ${PROJECT_BINARY_DIR}/units)
  endif()
  file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/units/${name}.cpp CONTENT "${includes}" @ONLY)
  target_sources(${target} PRIVATE ${PROJECT_BINARY_DIR}/units/${name}.cpp)
endfunction()

# GCC then collects its garbage from 1 GiB on instead of 128, which saves a tenth of its time.
function(gossamer_compile_quickly target)
  target_compile_options(${target} PRIVATE "$<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=1048576>")
endfunction()

# The first option is for ccache. With precompiled headers GCC 12 warns wrongly about strings that are joined.
function(gossamer_allow_precompiled_headers target)
  target_compile_options(${target} PRIVATE
    "$<$<CXX_COMPILER_ID:GNU>:-fpch-preprocess;-Wno-array-bounds;-Wno-stringop-overflow;-Wno-stringop-overread>")
endfunction()

# gossamer_precompile(<target> <header>…)
function(gossamer_precompile target)
  list(TRANSFORM ARGN REPLACE ".+" "<\\0>" OUTPUT_VARIABLE headers)
  target_precompile_headers(${target} PRIVATE ${headers})
  gossamer_allow_precompiled_headers(${target})
endfunction()

# The target takes the precompiled headers of `owner`. Only GCC up to 12 reads them under another optimisation.
function(gossamer_reuse_headers target owner)
  if(NOT CMAKE_CXX_COMPILER_ID STREQUAL GNU OR CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 13)
    return()
  endif()
  target_precompile_headers(${target} REUSE_FROM ${owner})
  gossamer_allow_precompiled_headers(${target})
endfunction()

# Sets `result` to whether the file includes `header`, directly or through other headers of the project.
function(gossamer_includes file header result)
  get_property(found GLOBAL PROPERTY "${file} includes ${header}")
  if("${found}" STREQUAL "")
    set(found NO)
    file(STRINGS ${file} names REGEX "^#include \"")
    list(TRANSFORM names REPLACE "^#include \"([^\"]*).*" "\\1")
    foreach(name ${names})
      if(name STREQUAL header)
        set(found YES)
      elseif(NOT found AND EXISTS ${PROJECT_SOURCE_DIR}/${name})
        gossamer_includes(${PROJECT_SOURCE_DIR}/${name} ${header} found)
      endif()
    endforeach()
    set_property(GLOBAL PROPERTY "${file} includes ${header}" ${found})
  endif()
  set(${result} ${found} PARENT_SCOPE)
endfunction()

# Moves the sources that include `header` from the list `from` to the list `to`.
function(gossamer_take_includers from to header)
  set(${to} "")
  foreach(source ${${from}})
    cmake_path(ABSOLUTE_PATH source OUTPUT_VARIABLE path)
    gossamer_includes(${path} ${header} found)
    if(found)
      list(APPEND ${to} ${source})
      list(REMOVE_ITEM ${from} ${source})
    endif()
  endforeach()
  set(${from} ${${from}} PARENT_SCOPE)
  set(${to} ${${to}} PARENT_SCOPE)
endfunction()

# gossamer_sources(<target> SOURCES <source>… [FILES <count>] [UNIT <name>] [HIGHWAY] [PRECOMPILE <header>…])
# Adds the sources to the target, as units of at most FILES sources of one folder. UNIT joins sources of all folders.
# Names in anonymous namespaces must differ between the sources of a unit.
function(gossamer_sources target)
  cmake_parse_arguments(PARSE_ARGV 1 given HIGHWAY "FILES;UNIT" "SOURCES;PRECOMPILE")
  if(given_PRECOMPILE)
    gossamer_precompile(${target} ${given_PRECOMPILE})
  endif()
  # GCC takes an included source for a header, where a coroutine's lambda would be a mistake.
  target_compile_options(${target} PRIVATE "$<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>")
  gossamer_compile_quickly(${target})

  set(groups "")
  foreach(source ${given_SOURCES})
    cmake_path(ABSOLUTE_PATH source NORMALIZE)
    set(group ${given_UNIT})
    if(NOT group)
      cmake_path(GET source PARENT_PATH group)
      file(RELATIVE_PATH group ${PROJECT_SOURCE_DIR} ${group})
    endif()
    list(APPEND groups ${group})
    list(APPEND sources_of_${group} ${source})
  endforeach()
  list(REMOVE_DUPLICATES groups)

  foreach(group ${groups})
    list(LENGTH sources_of_${group} count)
    set(units 1)
    if(given_FILES)
      math(EXPR units "(${count} + ${given_FILES} - 1) / ${given_FILES}")
    endif()
    foreach(unit RANGE 1 ${units})
      math(EXPR first "${count} * (${unit} - 1) / ${units}")
      math(EXPR length "${count} * ${unit} / ${units} - ${first}")
      list(SUBLIST sources_of_${group} ${first} ${length} sources)
      gossamer_add_unit(${target} ${group}/${target}.${unit} ${given_HIGHWAY} ${sources})
    endforeach()
  endforeach()
endfunction()
