# libgossamer.so, as the target that `shared_library` names.
add_library(${shared_library} SHARED)
configure_file(cmake/exports.map.in exports.map @ONLY)
set_target_properties(${shared_library} PROPERTIES OUTPUT_NAME gossamer VERSION ${PROJECT_VERSION} SOVERSION ${interface}
  LINK_DEPENDS ${PROJECT_BINARY_DIR}/exports.map)
if(SKBUILD)
  set_target_properties(${shared_library} PROPERTIES VERSION ${interface})  # a wheel has no symbolic links
endif()
target_link_libraries(${shared_library} PRIVATE ${gossamer_parts} gossamer_internals)
target_link_options(${shared_library} PRIVATE
  LINKER:--version-script=${PROJECT_BINARY_DIR}/exports.map LINKER:--as-needed)
target_include_directories(${shared_library} INTERFACE ${public_headers})
