#include <phoenix/replication/core/reflection.hpp>

#include <fmt/format.h>

namespace phoenix::replication::detail {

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
