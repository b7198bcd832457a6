// Records the compiler and the flags of the libraries. The build compiles this file as it compiles them, and copies the
// lines below from the object file into <phoenix/detail/library_facts.hpp>. Only a real compilation sees all flags: a
// parent project has many ways to add some.
#include <phoenix/detail/file_facts.hpp>

#define PHOENIX_RECORD(name, value) "\n#define PHOENIX_LIBRARY_" #name " " value "\n"

// clang-format off
[[gnu::used]] static const char library_facts[] =
    PHOENIX_RECORD(CLANG, PHOENIX_TEXT(PHOENIX_FILE_CLANG))
    PHOENIX_RECORD(GCC, PHOENIX_TEXT(PHOENIX_FILE_GCC))
    PHOENIX_RECORD(CONTAINERS, PHOENIX_TEXT(PHOENIX_FILE_CONTAINERS))
    PHOENIX_RECORD(SANITIZER, PHOENIX_TEXT(PHOENIX_FILE_SANITIZER))
    PHOENIX_RECORD(COMPILER, "\"" PHOENIX_FILE_COMPILER "\"")
    PHOENIX_RECORD(FLAGS, "\"" PHOENIX_FILE_FLAGS "\"");
// clang-format on
