cmake_minimum_required(VERSION 3.25)
project(gossamer_fetched LANGUAGES C CXX)

include(FetchContent)
FetchContent_Declare(gossamer SOURCE_DIR ${GOSSAMER_SOURCE_DIR})  # others name a GIT_REPOSITORY and a GIT_TAG
FetchContent_MakeAvailable(gossamer)
add_executable(consumer ../consumer/consumer.c)
target_link_libraries(consumer PRIVATE gossamer::gossamer)

enable_language(Fortran)
find_package(MPI REQUIRED COMPONENTS Fortran)
add_subdirectory(../consumer/fortran/code code)
