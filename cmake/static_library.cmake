# libgossamer.a, as the target `gossamer`. Its only member is the object that prelink.cmake makes. CMake sees no C++ in
# that object, so a project in C or Fortran needs no C++ compiler, and keeps its own compiler as the linker.
list(TRANSFORM gossamer_parts REPLACE ".+" "$<TARGET_OBJECTS:\\0>" OUTPUT_VARIABLE objects)
set(object ${PROJECT_BINARY_DIR}/gossamer$<CONFIG>.o)
add_custom_command(OUTPUT ${object}
  COMMAND ${CMAKE_COMMAND} -DLINKER=${CMAKE_LINKER} -DNM=${CMAKE_NM} -DOBJCOPY=${CMAKE_OBJCOPY} "-DOBJECTS=${objects}"
    -DOUTPUT=${object} -P ${CMAKE_CURRENT_LIST_DIR}/prelink.cmake
  DEPENDS ${gossamer_parts} ${objects} ${CMAKE_CURRENT_LIST_DIR}/prelink.cmake
  COMMENT "Linking the object of libgossamer.a" VERBATIM)
add_library(gossamer STATIC ${object})
set_target_properties(gossamer PROPERTIES LINKER_LANGUAGE C)
target_include_directories(gossamer INTERFACE ${public_headers})

# What the compiler of C++ links by itself, and that of C does not.
set(system_libraries ${CMAKE_CXX_IMPLICIT_LINK_LIBRARIES})
list(REMOVE_ITEM system_libraries ${CMAKE_C_IMPLICIT_LINK_LIBRARIES} gcc gcc_s)
list(APPEND system_libraries m pthread rt ${CMAKE_DL_LIBS})
list(REMOVE_DUPLICATES system_libraries)
target_link_libraries(gossamer INTERFACE ${HWLOC_LINK_LIBRARIES} ${HWY_LINK_LIBRARIES} ${PUGIXML_LINK_LIBRARIES}
  ${system_libraries})
