# The readers of files with gradients, for `gossamer codecs` and for the fuzzer. Never installed.
file(GLOB reader_sources CONFIGURE_DEPENDS *.cpp)
add_library(gossamer_gradient_files STATIC)
gossamer_sources(gossamer_gradient_files SOURCES ${reader_sources})
target_link_libraries(gossamer_gradient_files PUBLIC gossamer_core PRIVATE PkgConfig::LIBZIP gossamer_warnings)
target_compile_options(gossamer_gradient_files PRIVATE $<$<CONFIG:Release>:-O1>)
