#include <phoenix/crdt/detail/value_limit.hpp>

#include <phoenix/crdt/error.hpp>

#include <string>

namespace phoenix::crdt::detail {

constinit thread_local const value_limit* value_limit::current = nullptr;

void refuse_unordered_key() {
    throw_error(errc::invalid_operation, "a set or map in a value: expected numbers as keys, found NaN");
}

void value_limit::check(std::size_t bytes) const {
    if (bytes > bytes_max) {
        throw std::system_error(error, "writing a value: expected at most " + std::to_string(bytes_max) +
                                           " bytes (" + name + "), found at least " + std::to_string(bytes) +
                                           ": split the value, or raise the limit");
    }
}

} // namespace phoenix::crdt::detail
