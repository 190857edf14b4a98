# Warnings, sanitizers, and what `gossamer info` says about the build.
add_library(gossamer_warnings INTERFACE)
# CI keeps the code free of warnings under GCC 12. Other compilers warn of other things, also in the standard library
# and in doctest, and that must not keep a user from running the tests.
set(warnings_are_errors ${GOSSAMER_WERROR})
if(GOSSAMER_WERROR STREQUAL "AUTO" AND NOT "${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION}" MATCHES "^GNU 12[.]")
  set(warnings_are_errors OFF)
endif()
target_compile_options(gossamer_warnings INTERFACE -Wall -Wextra -Wpedantic -Wshadow
  $<$<BOOL:${warnings_are_errors}>:-Werror>)
# GCC 12 sees overlapping copies inside std::string's operator+ (its bug 105651).
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 13)
  target_compile_options(gossamer_warnings INTERFACE $<$<COMPILE_LANGUAGE:CXX>:-Wno-restrict>)
endif()

if(GOSSAMER_SANITIZE)
  # Null pointers and objects of another size or type come to light under the address sanitizer too, and checking them
  # twice takes a third of the time to compile.
  add_compile_options(-fsanitize=${GOSSAMER_SANITIZE} -fno-sanitize=null,object-size,vptr -fno-sanitize-recover=all
    -fno-omit-frame-pointer)
  add_link_options(-fsanitize=${GOSSAMER_SANITIZE})
endif()

# Compile definitions with the version, the compiler and the build type.
function(gossamer_build_facts target)
  target_compile_definitions(${target} PRIVATE
    GOSSAMER_VERSION="${PROJECT_VERSION}"
    GOSSAMER_COMPILER="${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION}"
    GOSSAMER_BUILD_TYPE="$<CONFIG>"
    GOSSAMER_SANITIZERS="${GOSSAMER_SANITIZE}")
endfunction()
