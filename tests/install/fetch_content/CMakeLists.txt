cmake_minimum_required(VERSION 3.25)
project(gossamer_fetched LANGUAGES C)

# The host's own modules have the names of Gossamer's files, and of CMake's modules that Gossamer uses.
file(GLOB traps RELATIVE ${GOSSAMER_SOURCE_DIR}/cmake ${GOSSAMER_SOURCE_DIR}/cmake/*.cmake)
foreach(trap ${traps} CMakeDependentOption.cmake FindBoost.cmake GNUInstallDirs.cmake)
  file(WRITE ${PROJECT_BINARY_DIR}/modules/${trap} "message(FATAL_ERROR \"Gossamer has taken the host's ${trap}\")\n")
endforeach()
list(APPEND CMAKE_MODULE_PATH ${PROJECT_BINARY_DIR}/modules)

include(FetchContent)
FetchContent_Declare(gossamer SOURCE_DIR ${GOSSAMER_SOURCE_DIR}  # others name a GIT_REPOSITORY and a GIT_TAG
  BINARY_DIR ${PROJECT_BINARY_DIR}-gossamer)  # see check.sh
FetchContent_MakeAvailable(gossamer)
add_executable(consumer ../consumer/consumer.c)
target_link_libraries(consumer PRIVATE gossamer::gossamer)

if(NOT WITHOUT_FORTRAN)
  enable_language(Fortran)
  find_package(MPI REQUIRED COMPONENTS Fortran)
  add_subdirectory(../consumer/fortran/code code)
endif()
