# Members under simulated faults.
file(GLOB sources CONFIGURE_DEPENDS *.cpp)
add_executable(members_simulator)
gossamer_sources(members_simulator SOURCES ${sources} FILES 7)
target_link_libraries(members_simulator PRIVATE gossamer_simulation gossamer_warnings)
target_compile_options(members_simulator PRIVATE -U_FORTIFY_SOURCE $<$<CONFIG:Release>:-O2>)
target_link_options(members_simulator PRIVATE -Wl,-z,now)  # Otherwise each child looks the symbols up again.
