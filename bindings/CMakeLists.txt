# Adapters that are compiled: python/ is not.

# For unmodified MPI programs, a library for each MPI: see mpi/interposer.c.
foreach(flavour ${GOSSAMER_MPI_FLAVOURS})
  set(interposer gossamer_pmpi.${flavour})
  add_library(${interposer} MODULE mpi/flavour.c mpi/interposer.c mpi/library.c mpi/ranks.c mpi/report.c mpi/settings.c)
  target_link_libraries(${interposer} PRIVATE gossamer mpi_${flavour} gossamer_warnings ${CMAKE_DL_LIBS})
  target_compile_definitions(${interposer} PRIVATE _GNU_SOURCE)  # dladdr, RTLD_NEXT
  target_compile_definitions(${interposer} PRIVATE GOSSAMER_FLAVOUR="${flavour}")
  target_link_options(${interposer} PRIVATE LINKER:--as-needed)  # mpi/library.c finds gossamer by the RPATH alone
  set_target_properties(${interposer} PROPERTIES INSTALL_RPATH "$ORIGIN/..")
  install(TARGETS ${interposer} LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR}/gossamer)
endforeach()

include(${PROJECT_SOURCE_DIR}/cmake/fortran.cmake)
