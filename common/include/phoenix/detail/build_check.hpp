// Refuses a file whose compiler or flags do not fit the libraries. docs/reference/building.md has the reasons.
#pragma once

#include <phoenix/detail/file_facts.hpp>

#if __cplusplus < 202302L
#error "phoenix: its headers need C++23, so compile this file with -std=c++23"
#endif
#if !defined(__cpp_rtti)
#error "phoenix: its headers need RTTI, so compile this file with -frtti"
#endif
#if !defined(__cpp_exceptions)
#error "phoenix: its headers need exceptions, so compile this file with -fexceptions"
#endif

#define PHOENIX_REBUILD                                                                                      \
    ", so build Phoenix again: cmake -S PHOENIX_SOURCE -B NEW_FOLDER -DPHOENIX_TESTS=OFF "                   \
    "-DCMAKE_CXX_COMPILER=" PHOENIX_FILE_COMMAND " -DCMAKE_CXX_FLAGS='" PHOENIX_FILE_FLAGS "' && "           \
    "cmake --build NEW_FOLDER && cmake --install NEW_FOLDER --prefix PREFIX"

#if __has_include(<phoenix/detail/library_facts.hpp>)
#include <phoenix/detail/library_facts.hpp>
#else
#define PHOENIX_REFUSAL "phoenix: the facts of its build are missing, so add -I BUILD_FOLDER/common/include"
#endif

#if !defined(PHOENIX_LIBRARY_COMPILER)
// The file is compiled without libraries.
#elif PHOENIX_LIBRARY_CLANG != PHOENIX_FILE_CLANG || PHOENIX_LIBRARY_GCC != PHOENIX_FILE_GCC
#define PHOENIX_REFUSAL                                                                                      \
    "phoenix: mixing compilers has undefined results, and Phoenix was built by " PHOENIX_LIBRARY_COMPILER    \
    " but this file by " PHOENIX_FILE_COMPILER PHOENIX_REBUILD
#elif PHOENIX_LIBRARY_CONTAINERS != PHOENIX_FILE_CONTAINERS ||                                               \
    PHOENIX_LIBRARY_SANITIZER != PHOENIX_FILE_SANITIZER
#define PHOENIX_REFUSAL                                                                                      \
    "phoenix: some flags must be the same in all code, and Phoenix was built with '" PHOENIX_LIBRARY_FLAGS   \
    "' but this file with '" PHOENIX_FILE_FLAGS "'" PHOENIX_REBUILD
#endif

namespace phoenix::detail {

#if defined(PHOENIX_REFUSAL)
// Unlike #error, this fails only when code is generated. So clangd and clang-tidy can read a project that g++ builds.
// Clang ignores the attribute if a call may throw and has a cleanup, which the thread sanitizer adds.
[[gnu::error(PHOENIX_REFUSAL)]] void refuse_build() noexcept;

[[gnu::used]] static void check_build() {
    refuse_build();
}
#endif

struct layout_probe {
    enum plain_enum { only };

    long double widest;
};

static_assert(sizeof(layout_probe::plain_enum) == sizeof(int),
              "phoenix: -fshort-enums changes the layout of standard types, so compile without it");
static_assert(
    alignof(layout_probe) == alignof(long double),
    "phoenix: -fpack-struct and #pragma pack change the layout of its types, so compile without them");

} // namespace phoenix::detail
