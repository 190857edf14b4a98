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

# Where no library can be defined, each target that links gossamer::fortran compiles the modules itself.
function(gossamer_lend_fortran_sources)
  get_target_property(sources gossamer::fortran GOSSAMER_SOURCES)
  set_property(TARGET gossamer::fortran PROPERTY INTERFACE_SOURCES
    "${sources}/gossamer.f90" "$<$<TARGET_EXISTS:MPI::MPI_Fortran>:${sources}/gossamer_mpi.F90>")
endfunction()
