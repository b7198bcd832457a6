#include <phoenix/crdt/strings.hpp>

namespace phoenix::crdt {

void short_string::allocate(std::string_view text) {
    static_assert(sizeof(short_string) == 24 && sizeof text < sizeof(short_string));
    char* const copy = new char[text.size()];
    text.copy(copy, text.size());
    const std::string_view owned(copy, text.size());
    std::memcpy(bytes_.data(), &owned, sizeof owned);
    bytes_.back() = on_heap;
}

void short_string::release() noexcept {
    delete[] heap_text().data();
}

} // namespace phoenix::crdt
