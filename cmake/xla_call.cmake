# libgossamer_xla.so: the mean of gradients as a custom call of XLA's, for JAX and TensorFlow. It needs XLA's headers to
# be built, which both bring, and links nothing of theirs.
set(GOSSAMER_XLA AUTO CACHE STRING "Build the custom call for XLA: ON, OFF, or AUTO for where Python has JAX or TensorFlow")
set_property(CACHE GOSSAMER_XLA PROPERTY STRINGS AUTO ON OFF)
if(GOSSAMER_XLA STREQUAL "OFF" OR NOT shared_library)
  return()
endif()

if(GOSSAMER_XLA_INCLUDE_DIR AND NOT EXISTS ${GOSSAMER_XLA_INCLUDE_DIR}/xla/ffi/api/ffi.h)
  unset(GOSSAMER_XLA_INCLUDE_DIR CACHE)  # its environment is gone
endif()
set(packages "")
find_package(Python QUIET COMPONENTS Interpreter)
if(Python_FOUND)
  # By their folder: pip hides the environment's packages from a build.
  set(packages ${Python_SITEARCH}/jaxlib/include ${Python_SITEARCH}/tensorflow/include)
endif()
find_path(GOSSAMER_XLA_INCLUDE_DIR xla/ffi/api/ffi.h HINTS ${packages} DOC "Folder with xla/ffi/api/ffi.h")
if(NOT GOSSAMER_XLA_INCLUDE_DIR)
  if(GOSSAMER_XLA STREQUAL "ON")
    message(FATAL_ERROR "GOSSAMER_XLA is ON, but xla/ffi/api/ffi.h is not found: pip install jaxlib, or set "
      "GOSSAMER_XLA_INCLUDE_DIR")
  endif()
  return()
endif()

add_library(gossamer_xla MODULE bindings/xla/average.cpp)
target_include_directories(gossamer_xla SYSTEM PRIVATE ${GOSSAMER_XLA_INCLUDE_DIR})
target_link_libraries(gossamer_xla PRIVATE ${shared_library} gossamer_warnings)
target_link_options(gossamer_xla PRIVATE LINKER:--version-script=${PROJECT_SOURCE_DIR}/bindings/xla/exports.map)
# Under -Wpedantic GCC refuses XLA's header, whose members have the names of their types.
set_property(SOURCE bindings/xla/average.cpp PROPERTY COMPILE_OPTIONS -Wno-pedantic)
if(GOSSAMER_INSTALL)
  install(TARGETS gossamer_xla LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT library)
endif()
