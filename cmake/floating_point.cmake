# Ranks must get the same bits on all processors and from all compilers, and must find NaN. So each operation is rounded
# by itself, whatever flags the user has set. These options come after the user's. Linking with fast math would also
# make the whole program flush small numbers to zero.
set(exact_math -fno-fast-math -fno-unsafe-math-optimizations)
foreach(language C CXX)
  set(options ${exact_math})
  if(CMAKE_${language}_COMPILER_ID STREQUAL IntelLLVM)
    set(options -fp-model=precise -no-ftz -fimf-arch-consistency=true -Wno-overriding-option)  # Its default is fast math.
  endif()
  # Programs may trap floating-point exceptions. Unless it is told so, Clang computes `b > 0 ? a / b : 0` by dividing first.
  set(traps)
  if(CMAKE_${language}_COMPILER_ID MATCHES "Clang|IntelLLVM")
    set(traps -ffp-exception-behavior=maytrap)
  endif()
  add_compile_options("$<$<COMPILE_LANGUAGE:${language}>:${options};-ffp-contract=off;${traps}>")
  add_link_options("$<$<LINK_LANGUAGE:${language}>:${options}>")
endforeach()

# Optimisation at link time would mix a static library's code with the program's, and its symbols could not be renamed.
if(static)
  set(CMAKE_INTERPROCEDURAL_OPTIMIZATION OFF)
  get_directory_property(options COMPILE_OPTIONS)
  foreach(type ${CMAKE_BUILD_TYPE} ${CMAKE_CONFIGURATION_TYPES})
    string(TOUPPER ${type} type)
    set(CMAKE_INTERPROCEDURAL_OPTIMIZATION_${type} OFF)
    list(APPEND options ${CMAKE_CXX_FLAGS_${type}})
  endforeach()
  if("${CMAKE_CXX_FLAGS} ${options}" MATCHES "-flto|-ipo")
    add_compile_options($<$<COMPILE_LANGUAGE:CXX>:-fno-lto>)
  endif()
endif()
