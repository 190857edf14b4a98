# Trainings that show whether models still learn under every codec, and by gossip as well as by all-reduces. Here are a
# small classifier and a language model. The third model is the surrogate potential of examples/lammps_surrogate, which
# registers surrogate.sh.
add_compile_options("$<$<CONFIG:Release>:-O2>")
add_library(convergence_parts OBJECT digits_data.cpp network.cpp shared_tensor.cpp
  ${PROJECT_SOURCE_DIR}/tools/table.cpp)
target_include_directories(convergence_parts PUBLIC ${PROJECT_SOURCE_DIR})
target_include_directories(convergence_parts SYSTEM PUBLIC ${DOCTEST_INCLUDE_DIR})
# Uses the tests' helpers for ranks that are threads, but has no test cases.
target_compile_definitions(convergence_parts PUBLIC DOCTEST_CONFIG_DISABLE)
target_link_libraries(convergence_parts PUBLIC gossamer gossamer_errors Eigen3::Eigen Threads::Threads PRIVATE gossamer_warnings)

add_executable(convergence_digits)
gossamer_sources(convergence_digits SOURCES digits.cpp methods.cpp report.cpp training.cpp)
add_executable(convergence_gossip)
gossamer_sources(convergence_gossip SOURCES gossip.cpp gossip_methods.cpp gossip_report.cpp gossip_training.cpp)
set(tests digits gossip)
if(CLI11_FOUND)
  add_executable(convergence_text text.cpp)
  set_property(SOURCE text.cpp PROPERTY COMPILE_OPTIONS -O0)  # Optimising CLI11 would take half a minute.
  gossamer_sources(convergence_text SOURCES language_model.cpp text_data.cpp text_methods.cpp text_report.cpp
    text_training.cpp)
  target_link_libraries(convergence_text PRIVATE CLI11::CLI11)
  list(APPEND tests text)
endif()
foreach(test ${tests})
  target_link_libraries(convergence_${test} PRIVATE convergence_parts gossamer_warnings)
  add_test(NAME convergence.${test} COMMAND convergence_${test})
  set_tests_properties(convergence.${test} PROPERTIES LABELS convergence TIMEOUT 1200 PROCESSORS 2 SKIP_RETURN_CODE 77)
endforeach()

add_test(NAME convergence.short_trainings
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/short_trainings.sh $<TARGET_FILE:gossamer>)
set_tests_properties(convergence.short_trainings PROPERTIES
  LABELS convergence TIMEOUT 1200 PROCESSORS 2 SKIP_RETURN_CODE 77)
