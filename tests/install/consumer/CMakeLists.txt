cmake_minimum_required(VERSION 3.25)
project(gossamer_consumer LANGUAGES C CXX)

find_package(gossamer 0.1 REQUIRED)
add_executable(consumer consumer.c)
target_link_libraries(consumer PRIVATE gossamer::gossamer)

# The header from C++, with the oldest standard still in use.
file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/consumer.cpp
  "#include <gossamer/gossamer.h>\nint main() { return goss_version() == nullptr; }\n")
add_executable(consumer_cpp ${CMAKE_CURRENT_BINARY_DIR}/consumer.cpp)
set_target_properties(consumer_cpp PROPERTIES CXX_STANDARD 11 CXX_STANDARD_REQUIRED ON CXX_EXTENSIONS OFF)
target_link_libraries(consumer_cpp PRIVATE gossamer::gossamer)

# The header for C++17, with the old strings of libstdc++ that LibTorch before 2.7 asks for.
add_executable(consumer_cpp17 ../cpp17.cpp)
set_target_properties(consumer_cpp17 PROPERTIES CXX_STANDARD 17 CXX_STANDARD_REQUIRED ON CXX_EXTENSIONS OFF)
target_compile_definitions(consumer_cpp17 PRIVATE USE_ENV _GLIBCXX_USE_CXX11_ABI=0)
target_link_libraries(consumer_cpp17 PRIVATE gossamer::gossamer)
