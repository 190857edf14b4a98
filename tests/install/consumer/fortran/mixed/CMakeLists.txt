# A Fortran program whose C++ works on the program's communicator.
cmake_minimum_required(VERSION 3.25)
project(mixed Fortran CXX)
find_package(gossamer 0.1 REQUIRED)
add_executable(mixed main.f90 sums.cpp)
target_compile_features(mixed PRIVATE cxx_std_17)
target_link_libraries(mixed PRIVATE gossamer::fortran)
