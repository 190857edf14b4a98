# The Fortran modules, as sources: a compiled module fits one compiler only. `gossamer_mpi` is among them where the project
# has called find_package(MPI COMPONENTS Fortran) before.
add_library(gossamer_fortran INTERFACE)
add_library(gossamer::fortran ALIAS gossamer_fortran)
set_target_properties(gossamer_fortran PROPERTIES EXPORT_NAME fortran)
target_link_libraries(gossamer_fortran INTERFACE gossamer)
set(installed "$<INSTALL_PREFIX>/${CMAKE_INSTALL_DATADIR}/gossamer/fortran")
target_sources(gossamer_fortran INTERFACE
  $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/fortran/gossamer.f90>
  $<INSTALL_INTERFACE:${installed}/gossamer.f90>
  $<BUILD_INTERFACE:$<$<TARGET_EXISTS:MPI::MPI_Fortran>:${CMAKE_CURRENT_SOURCE_DIR}/fortran/gossamer_mpi.F90>>
  $<INSTALL_INTERFACE:$<$<TARGET_EXISTS:MPI::MPI_Fortran>:${installed}/gossamer_mpi.F90>>)
install(TARGETS gossamer_fortran EXPORT gossamer_targets)
install(DIRECTORY fortran DESTINATION ${CMAKE_INSTALL_DATADIR}/gossamer)
