# A project that uses the installation of ../library, which is in the folder LEARNER.
cmake_minimum_required(VERSION 3.25)
project(user Fortran)
find_package(gossamer 0.1 REQUIRED)
include(${LEARNER}/share/learner.cmake)
add_executable(solver ../library/solver.f90)
target_link_libraries(solver PRIVATE learner)
