// Checks of the fields of an options struct.
//
//   const options_check expect("node_options", "presence.");
//   expect(own_bytes_max > 0, "own_bytes_max", "at least 1");
#pragma once

#include <phoenix/replication/error.hpp>

#include <string>

namespace phoenix::replication {

class options_check {
public:
    /// `owner` is the struct that the user fills in, and `path` leads from there to the checked fields.
    explicit constexpr options_check(const char* owner, const char* path = "") noexcept
        : owner_(owner), path_(path) {}

    /// Throws errc::invalid_options with the name of the field if `holds` is false.
    void operator()(bool holds, const char* field, const char* expected) const {
        if (!holds) {
            throw_error(errc::invalid_options,
                        std::string(owner_) + ": expected " + path_ + field + " to be " + expected);
        }
    }

private:
    const char* owner_;
    const char* path_;
};

/// Returns `use()`. If that throws std::system_error, puts the name of the option before its message.
template <class Use>
auto naming_option(const char* option, Use use) {
    try {
        return use();
    } catch (const std::system_error& e) {
        // The new exception appends the text of the code again.
        const std::string what = e.what();
        throw std::system_error(e.code(),
                                option + (": " + what.substr(0, what.rfind(": " + e.code().message()))));
    }
}

} // namespace phoenix::replication
