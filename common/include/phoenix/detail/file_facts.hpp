// The compiler and the flags of the file that is being compiled, as far as they must equal those of the libraries.
#pragma once

#include <version>

#if defined(__clang__)
#define PHOENIX_FILE_CLANG __clang_major__
#define PHOENIX_FILE_GCC 0
#define PHOENIX_FILE_COMPILER "clang " PHOENIX_TEXT(__clang_major__)
#define PHOENIX_FILE_COMMAND "clang++-" PHOENIX_TEXT(__clang_major__)
#else
#define PHOENIX_FILE_CLANG 0
#define PHOENIX_FILE_GCC __GNUC__
#define PHOENIX_FILE_COMPILER "g++ " PHOENIX_TEXT(__GNUC__)
#define PHOENIX_FILE_COMMAND "g++-" PHOENIX_TEXT(__GNUC__)
#endif

#define PHOENIX_TEXT(macro) PHOENIX_TEXT_OF_TOKENS(macro)
#define PHOENIX_TEXT_OF_TOKENS(tokens) #tokens

#if defined(__has_feature)
#define PHOENIX_HAS_FEATURE(name) __has_feature(name)
#else
#define PHOENIX_HAS_FEATURE(name) 0
#endif

#if defined(__SANITIZE_ADDRESS__) || PHOENIX_HAS_FEATURE(address_sanitizer)
#define PHOENIX_UNDER_ASAN 1
#else
#define PHOENIX_UNDER_ASAN 0
#endif

// The standard library, with the switches that change the layout of its types.
#if defined(_LIBCPP_VERSION)
#define PHOENIX_FILE_CONTAINERS 1
#define PHOENIX_FILE_CONTAINERS_FLAGS "-stdlib=libc++"
#elif defined(_GLIBCXX_DEBUG) && !_GLIBCXX_USE_CXX11_ABI
#define PHOENIX_FILE_CONTAINERS 2
#define PHOENIX_FILE_CONTAINERS_FLAGS "-D_GLIBCXX_DEBUG -D_GLIBCXX_USE_CXX11_ABI=0"
#elif defined(_GLIBCXX_DEBUG)
#define PHOENIX_FILE_CONTAINERS 3
#define PHOENIX_FILE_CONTAINERS_FLAGS "-D_GLIBCXX_DEBUG"
#elif !_GLIBCXX_USE_CXX11_ABI
#define PHOENIX_FILE_CONTAINERS 4
#define PHOENIX_FILE_CONTAINERS_FLAGS "-D_GLIBCXX_USE_CXX11_ABI=0"
#else
#define PHOENIX_FILE_CONTAINERS 0
#define PHOENIX_FILE_CONTAINERS_FLAGS ""
#endif

// The sanitizers that report false errors unless they see all code. The address sanitizer is among them only if
// containers mark their unused capacity.
#if defined(__SANITIZE_THREAD__) || PHOENIX_HAS_FEATURE(thread_sanitizer)
#define PHOENIX_FILE_SANITIZER 1
#define PHOENIX_FILE_SANITIZER_FLAGS " -fsanitize=thread"
#elif PHOENIX_HAS_FEATURE(memory_sanitizer)
#define PHOENIX_FILE_SANITIZER 2
#define PHOENIX_FILE_SANITIZER_FLAGS " -fsanitize=memory"
#elif PHOENIX_UNDER_ASAN && defined(_LIBCPP_VERSION)
#define PHOENIX_FILE_SANITIZER 3
#define PHOENIX_FILE_SANITIZER_FLAGS " -fsanitize=address"
#elif PHOENIX_UNDER_ASAN && defined(_GLIBCXX_SANITIZE_VECTOR)
#define PHOENIX_FILE_SANITIZER 3
#define PHOENIX_FILE_SANITIZER_FLAGS " -fsanitize=address -D_GLIBCXX_SANITIZE_VECTOR"
#else
#define PHOENIX_FILE_SANITIZER 0
#define PHOENIX_FILE_SANITIZER_FLAGS ""
#endif

#define PHOENIX_FILE_FLAGS PHOENIX_FILE_CONTAINERS_FLAGS PHOENIX_FILE_SANITIZER_FLAGS
