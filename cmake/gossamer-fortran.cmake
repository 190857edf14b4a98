# The target gossamer::fortran, in an installation and in a source tree that another project has added.
#
# A compiled module fits one compiler only, so the user's project compiles the modules, into the static library
# gossamer_fortran_modules. A project may enable Fortran and find MPI before or after it finds Gossamer. So the library
# is defined at the end of the highest directory that has Fortran.
cmake_policy(VERSION 3.11...3.25)

# gossamer::fortran is imported, so that a project can export targets that link it.
function(gossamer_declare_fortran sources)
  get_filename_component(sources "${sources}" ABSOLUTE)
  add_library(gossamer::fortran INTERFACE IMPORTED GLOBAL)
  set_target_properties(gossamer::fortran PROPERTIES
    INTERFACE_LINK_LIBRARIES gossamer::gossamer GOSSAMER_SOURCES "${sources}")
  if(CMAKE_VERSION VERSION_LESS 3.19)
    gossamer_lend_fortran_sources()
  else()
    cmake_language(DEFER CALL gossamer_finish_fortran)
  endif()
endfunction()

# gossamer_bundle_fortran(<library> <folder>): for a library of the project that links gossamer::fortran, and is
# installed. The library gets the modules' objects, and the compiled modules are installed to the folder.
function(gossamer_bundle_fortran library folder)
  set(modules gossamer_fortran_modules)
  target_sources(${library} PRIVATE "$<$<TARGET_EXISTS:${modules}>:$<TARGET_OBJECTS:${modules}>>")
  foreach(name gossamer gossamer_mpi gossamer_mpi_sessions)
    install(FILES "$<$<TARGET_EXISTS:${modules}>:$<TARGET_PROPERTY:${modules},Fortran_MODULE_DIRECTORY>/${name}.mod>"
      DESTINATION "${folder}" OPTIONAL)
  endforeach()
endfunction()

function(gossamer_finish_fortran)
  get_directory_property(parent PARENT_DIRECTORY)
  if(parent)
    get_directory_property(parent_has_fortran DIRECTORY "${parent}" DEFINITION CMAKE_Fortran_COMPILER_LOADED)
    if(parent_has_fortran OR NOT CMAKE_Fortran_COMPILER_LOADED)
      cmake_language(DEFER DIRECTORY "${parent}" CALL gossamer_finish_fortran)
      return()
    endif()
  endif()
  if(CMAKE_Fortran_COMPILER_LOADED)
    gossamer_add_fortran_library()
  else()
    gossamer_lend_fortran_sources()
  endif()
endfunction()

function(gossamer_add_fortran_library)
  get_target_property(sources gossamer::fortran GOSSAMER_SOURCES)
  set(library gossamer_fortran_modules)
  set(modules "${CMAKE_Fortran_MODULE_DIRECTORY}")
  if(NOT modules)
    set(modules ${library})
  endif()
  get_filename_component(modules "${modules}" ABSOLUTE BASE_DIR "${CMAKE_CURRENT_BINARY_DIR}")
  file(MAKE_DIRECTORY "${modules}")
  add_library(${library} STATIC EXCLUDE_FROM_ALL "${sources}/gossamer.f90")
  set_target_properties(${library} PROPERTIES
    Fortran_MODULE_DIRECTORY "${modules}" Fortran_FORMAT FREE POSITION_INDEPENDENT_CODE ON)
  target_include_directories(${library} INTERFACE "${modules}")
  target_link_libraries(${library} PUBLIC gossamer::gossamer)
  if(CMAKE_Fortran_COMPILER_ID STREQUAL "GNU")
    # These come after the project's flags, which may ask for an older standard or make errors of warnings.
    target_compile_options(${library} PRIVATE -std=gnu -ffree-line-length-none -w)
    gossamer_allow_coarrays(${library})
  endif()

  # Another directory may have found MPI. Its target is not visible here, but its results are in the cache.
  if(NOT TARGET MPI::MPI_Fortran AND (MPI_Fortran_COMPILER OR MPI_Fortran_LIB_NAMES))
    find_package(MPI QUIET COMPONENTS Fortran)
  endif()
  if(TARGET MPI::MPI_Fortran)
    target_sources(${library} PRIVATE "${sources}/gossamer_mpi.F90")
    target_link_libraries(${library} PRIVATE MPI::MPI_Fortran)
    if(DEFINED MPI_Fortran_HAVE_F08_MODULE AND NOT MPI_Fortran_HAVE_F08_MODULE)
      target_compile_definitions(${library} PRIVATE GOSSAMER_MPIF_H)
    endif()
  endif()
  set_property(TARGET gossamer::fortran PROPERTY INTERFACE_LINK_LIBRARIES ${library} gossamer::gossamer)
endfunction()

# Under -fcoarray gfortran adds hidden components to a type that lacks them. A module of the project that was compiled
# with that flag would then disagree with Gossamer's modules. So these always have the components. A flag that all of
# the project has stays in force, also if a wrapper such as caf adds it.
function(gossamer_allow_coarrays library)
  set(probe "${CMAKE_CURRENT_BINARY_DIR}/CMakeFiles/gossamer_coarrays")
  file(WRITE "${probe}.f90" "subroutine probe()\n  sync all\nend subroutine\n")
  set(CMAKE_TRY_COMPILE_TARGET_TYPE STATIC_LIBRARY)
  set(CMAKE_TRY_COMPILE_CONFIGURATION "${CMAKE_BUILD_TYPE}")
  try_compile(GOSSAMER_HAS_COARRAYS "${probe}" "${probe}.f90")
  if(NOT GOSSAMER_HAS_COARRAYS)
    target_compile_options(${library} BEFORE PRIVATE -fcoarray=single)  # before the options of the directory
  endif()
endfunction()

# Where no library can be defined, each target that links gossamer::fortran compiles the modules itself.
function(gossamer_lend_fortran_sources)
  get_target_property(sources gossamer::fortran GOSSAMER_SOURCES)
  set_property(TARGET gossamer::fortran PROPERTY INTERFACE_SOURCES
    "${sources}/gossamer.f90" "$<$<TARGET_EXISTS:MPI::MPI_Fortran>:${sources}/gossamer_mpi.F90>")
endfunction()
