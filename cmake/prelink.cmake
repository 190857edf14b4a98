# A script, with the variables LINKER, NM, OBJCOPY, OBJECTS and OUTPUT. Joins the objects into one, which a program can
# link as safely as the shared library:
#
# - The symbols of C++ get a suffix. Of a template that both the program and Gossamer use, the linker would otherwise
#   keep one copy. The program's copy may be from another version of Eigen, or be compiled with fast math.
# - Gossamer's variables are initialised before the program's variables, whose constructors may call Gossamer.
list(FILTER OBJECTS EXCLUDE REGEX "[.][gp]ch$")  # CMake lists precompiled headers as objects.
execute_process(COMMAND ${LINKER} -r -o ${OUTPUT}.joined ${OBJECTS} COMMAND_ERROR_IS_FATAL ANY)

execute_process(COMMAND ${NM} --defined-only --portability ${OUTPUT}.joined
  OUTPUT_VARIABLE symbols COMMAND_ERROR_IS_FATAL ANY)
string(REGEX MATCHALL "\n_Z[^ ]+" names "\n${symbols}")
list(REMOVE_DUPLICATES names)
list(TRANSFORM names REPLACE "\n(.+)" "\\1 \\1.goss\n")
file(WRITE ${OUTPUT}.names ${names})

execute_process(COMMAND ${OBJCOPY} --redefine-syms=${OUTPUT}.names --rename-section .init_array=.init_array.00200
  ${OUTPUT}.joined ${OUTPUT} COMMAND_ERROR_IS_FATAL ANY)
file(REMOVE ${OUTPUT}.joined ${OUTPUT}.names)
