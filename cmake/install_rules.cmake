# Installation: headers, Fortran modules, library, licences, CMake package, pkg-config file. gossamer_core stays in the
# build tree.
include(CMakePackageConfigHelpers)
set(package_dir ${CMAKE_INSTALL_LIBDIR}/cmake/gossamer)

# The component `library` is what programs need to run.
set(link_name NAMELINK_COMPONENT development)
if(SKBUILD)  # A wheel has no symbolic links. A script tells the linker the library's name.
  set(link_name NAMELINK_SKIP)
  file(WRITE ${PROJECT_BINARY_DIR}/package/libgossamer.so "INPUT(libgossamer.so.${interface})\n")
  install(FILES ${PROJECT_BINARY_DIR}/package/libgossamer.so DESTINATION ${CMAKE_INSTALL_LIBDIR})
endif()
install(TARGETS gossamer EXPORT gossamer_targets
  LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT library ${link_name}
  ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT development)
if(TARGET gossamer_shared)  # Without the name libgossamer.so, -lgossamer means the static library.
  install(TARGETS gossamer_shared LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT library NAMELINK_SKIP)
endif()
if(NOT SKBUILD)  # A wheel has the licences in its metadata.
  file(GLOB licences CONFIGURE_DEPENDS licenses/*)
  install(FILES LICENSE ${licences} DESTINATION ${CMAKE_INSTALL_DATAROOTDIR}/licenses/gossamer COMPONENT library)
endif()
install(DIRECTORY include/gossamer DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} FILES_MATCHING PATTERN "*.h" PATTERN "*.hpp")
# A host project without a build type installs no files of Release, such as the one that says where the library is.
if(has_own_build_type)
  install(CODE [[set(gossamer_host_config "${CMAKE_INSTALL_CONFIG_NAME}")
    set(CMAKE_INSTALL_CONFIG_NAME Release)]])
endif()
install(EXPORT gossamer_targets NAMESPACE gossamer:: FILE gossamer-targets.cmake DESTINATION ${package_dir})
if(has_own_build_type)
  install(CODE [[set(CMAKE_INSTALL_CONFIG_NAME "${gossamer_host_config}")]])
endif()
install(DIRECTORY bindings/fortran DESTINATION ${CMAKE_INSTALL_DATADIR}/gossamer)
file(RELATIVE_PATH modules_from_package
  ${CMAKE_INSTALL_FULL_LIBDIR}/cmake/gossamer ${CMAKE_INSTALL_FULL_DATADIR}/gossamer/fortran)
configure_file(cmake/gossamer-config.cmake.in package/gossamer-config.cmake @ONLY)
write_basic_package_version_file(gossamer-config-version.cmake COMPATIBILITY SameMinorVersion)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/package/gossamer-config.cmake cmake/gossamer-fortran.cmake
  ${CMAKE_CURRENT_BINARY_DIR}/gossamer-config-version.cmake DESTINATION ${package_dir})

# The prefix is relative to the .pc file, so that the installed tree may move.
file(RELATIVE_PATH prefix_from_pc /${CMAKE_INSTALL_LIBDIR}/pkgconfig /)
set(pc_requires "")
set(pc_libraries gossamer)
if(static)
  set(pc_requires "hwloc libhwy pugixml")
  list(APPEND pc_libraries ${system_libraries})
endif()
list(JOIN pc_libraries " -l" pc_libraries)
configure_file(cmake/gossamer.pc.in gossamer.pc @ONLY)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/gossamer.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
