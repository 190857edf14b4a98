# A library that holds a communicator and is installed, and a program that lacks the library's options.
cmake_minimum_required(VERSION 3.25)
project(learner Fortran)
find_package(gossamer 0.1 REQUIRED)

add_library(learner STATIC learner.F90)
target_link_libraries(learner PUBLIC gossamer::fortran)
gossamer_bundle_fortran(learner include)
install(TARGETS learner EXPORT learner DESTINATION lib INCLUDES DESTINATION include)
install(FILES ${PROJECT_BINARY_DIR}/learner.mod DESTINATION include)
install(EXPORT learner DESTINATION share)

target_compile_options(learner PRIVATE ${LEARNER_OPTIONS})
add_executable(solver solver.f90)
target_link_libraries(solver PRIVATE learner ${COARRAYS})
