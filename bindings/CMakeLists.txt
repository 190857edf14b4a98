# Adapters that are compiled: python/ is not.

# For unmodified MPI programs, a library for each MPI: see mpi/interposer.c.
foreach(flavour ${GOSSAMER_MPI_FLAVOURS})
  set(interposer gossamer_pmpi.${flavour})
  add_library(${interposer} MODULE mpi/flavour.c mpi/gpus.c mpi/interposer.c mpi/library.c mpi/messages.c mpi/ranks.c
    mpi/report.c mpi/say.c mpi/settings.c mpi/symbols.c)
  target_link_libraries(${interposer} PRIVATE ${shared_library} gossamer_warnings Threads::Threads ${CMAKE_DL_LIBS})
  # Only the headers of the MPI: see mpi/symbols.h.
  target_include_directories(${interposer} SYSTEM PRIVATE
    $<TARGET_PROPERTY:mpi_${flavour},INTERFACE_INCLUDE_DIRECTORIES>)
  target_compile_definitions(${interposer} PRIVATE $<TARGET_PROPERTY:mpi_${flavour},INTERFACE_COMPILE_DEFINITIONS>)
  if(NOT GOSSAMER_SANITIZE)  # Clang leaves the sanitizers' functions to the program.
    target_link_options(${interposer} PRIVATE LINKER:--no-undefined)
  endif()
  target_compile_definitions(${interposer} PRIVATE _GNU_SOURCE)  # dladdr, RTLD_NEXT
  target_compile_definitions(${interposer} PRIVATE GOSSAMER_FLAVOUR="${flavour}")
  target_link_options(${interposer} PRIVATE LINKER:--as-needed)  # mpi/library.c finds gossamer by the RPATH alone
  set_target_properties(${interposer} PROPERTIES INSTALL_RPATH "$ORIGIN/..;${CMAKE_INSTALL_RPATH}")
  if(GOSSAMER_INSTALL)
    install(TARGETS ${interposer} LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR}/gossamer)
  endif()
endforeach()
