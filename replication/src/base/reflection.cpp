#include <phoenix/replication/detail/reflection.hpp>

#include <fmt/format.h>

#include <cstdlib>
#include <memory>
#include <tuple>

#include <cxxabi.h>

namespace phoenix::replication::detail {

namespace {

/// True if another source file may have a different type of this name. Such a name involves an anonymous namespace, a
/// function's scope, an unnamed type ("$_0" for clang, "._anon_0" for g++), or the address of something that may be static.
[[nodiscard]] bool may_be_local(const std::type_info& type) {
    const auto release = [](char* text) {
        std::free(text); // NOLINT(cppcoreguidelines-no-malloc): the demangler allocates with malloc()
    };
    const std::unique_ptr<char, decltype(release)> text(
        abi::__cxa_demangle(type.name(), nullptr, nullptr, nullptr));
    if (text == nullptr) {
        return true;
    }
    const std::string_view name = text.get();
    return name.contains(")::") || name.find_first_of("$.{&") != std::string_view::npos;
}

} // namespace

cpp_type identify(const std::type_info& type, std::size_t bytes, const std::string& shape) {
    // The lowest bit keeps addresses and hashes apart.
    if (may_be_local(type)) {
        return cpp_type{reinterpret_cast<std::uintptr_t>(&type)};
    }
    // A second copy of Phoenix has its own error categories and thread-local state, so it must not use the nodes of
    // this one. Its types get other identities, which turns that mistake into an error.
    static constinit char this_copy = 0;
    const std::uint64_t copy = reinterpret_cast<std::uintptr_t>(&this_copy);
    return cpp_type{
        crdt::bytes_hash(std::tuple(copy, std::string(type.name()), std::uint64_t{bytes}, shape)) | 1U};
}

std::string last_identifier(std::string_view signature) {
    constexpr std::string_view start = "Named = ";
    signature.remove_prefix(signature.find(start) + start.size());
    // g++ appends the meaning of aliases after a semicolon.
    signature = signature.substr(0, signature.find(';'));
    std::string last;
    bool is_within = false;
    int depth = 0;
    for (const char each : signature) {
        depth += each == '<' ? 1 : each == '>' ? -1 : 0;
        const bool is_part =
            depth == 0 && std::string_view(" &*()[]{}<>:.,").find(each) == std::string_view::npos;
        if (is_part && !is_within) {
            last.clear();
        }
        if (is_part) {
            last += each;
        }
        is_within = is_part;
    }
    return last;
}

std::string number_type_name(const char* kind, std::size_t bits) {
    return kind + std::to_string(bits);
}

std::string shortened_name(const std::string& name) {
    constexpr std::size_t shown_max = 160;
    return name.size() <= shown_max ? name
                                    : fmt::format("{}#{}", name.substr(0, shown_max), crdt::bytes_hash(name));
}

std::string with_arguments(std::string name, std::initializer_list<std::string> arguments) {
    const char* separator = "";
    name += '<';
    for (const std::string& each : arguments) {
        if (!each.starts_with("allocator<") && !each.starts_with("less<")) {
            name.append(separator).append(each);
            separator = ",";
        }
    }
    return name + '>';
}

} // namespace phoenix::replication::detail
