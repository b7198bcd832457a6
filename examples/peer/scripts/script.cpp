#include <peer/scripts/script.hpp>

#include <peer/protocol/command_error.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>

#include <openssl/sha.h>

namespace resp {

namespace {

/// Removes the first word and the separators behind it from `text`, and returns that word.
std::string_view take_shebang_word(std::string_view& text, std::string_view separators) {
    const std::string_view word = text.substr(0, text.find_first_of(separators));
    text.remove_prefix(std::min(text.find_first_not_of(separators, word.size()), text.size()));
    return word;
}

} // namespace

script::script(std::string_view text)
    : source(text), sha(sha1_hex(text)), has_shebang(text.starts_with("#!")) {
    if (!has_shebang) {
        return;
    }
    const std::size_t end = text.find('\n');
    if (end == std::string_view::npos) {
        refuse("ERR Invalid script shebang");
    }
    constexpr std::string_view spaces = " \t\r";
    std::string_view line = text.substr(2, end - 2);
    if (const std::string_view engine = take_shebang_word(line, spaces); engine != "lua") {
        refuse(fmt::format("ERR Could not find scripting engine '{}'", engine));
    }
    while (!line.empty()) {
        constexpr std::string_view prefix = "flags=";
        const std::string_view option = take_shebang_word(line, spaces);
        if (!option.starts_with(prefix)) {
            refuse(fmt::format("ERR Unknown lua shebang option: {}", option));
        }
        for (std::string_view flags = option.substr(prefix.size()); !flags.empty();) {
            const std::string_view name = take_shebang_word(flags, ",");
            if (name == "no-writes") {
                is_read_only = true;
            } else if (name == "allow-oom") {
                allows_oom = true;
            } else if (name != "allow-stale" && name != "no-cluster" && name != "allow-cross-slot-keys") {
                refuse(fmt::format("ERR Unexpected flag in script shebang: {}", name));
            }
        }
    }
}

std::string sha1_hex(std::string_view bytes) {
    std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
    if (SHA1(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), digest.data()) == nullptr) {
        refuse("ERR scripts need SHA-1, which this OpenSSL does not provide");
    }
    return fmt::format("{:02x}", fmt::join(digest, ""));
}

} // namespace resp
