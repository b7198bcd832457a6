// A function that is called once, later. Small callables are stored in place, larger ones on the heap.
//
//   deferred_call later;
//   later.emplace(make_deferrable([this] { arrive(); }));
//   later();                            // leaves `later` empty
#pragma once

#include <phoenix/config.hpp>

#include <cstddef>
#include <memory>
#include <new>
#include <type_traits>
#include <utility>

namespace phoenix::net::detail {

template <class F>
inline constexpr bool is_deferrable_in_place =
    sizeof(F) <= 40 && alignof(F) <= alignof(std::max_align_t) && std::is_nothrow_move_constructible_v<F>;

/// Returns the callable itself if it can be stored in place, otherwise a small callable that owns it.
template <class F>
[[nodiscard]] auto make_deferrable(F function) {
    if constexpr (is_deferrable_in_place<F>) {
        return function;
    } else {
        return [boxed = std::make_unique<F>(std::move(function))] {
            (*boxed)();
        };
    }
}

class deferred_call {
public:
    deferred_call() noexcept = default;
    deferred_call(const deferred_call&) = delete;
    deferred_call& operator=(const deferred_call&) = delete;

    ~deferred_call() {
        if (act_ != nullptr) {
            act_(bytes_, false);
        }
    }

    template <class F>
    void emplace(F&& function) noexcept {
        using stored = std::decay_t<F>;
        static_assert(is_deferrable_in_place<stored>);
        PHOENIX_ASSERT(act_ == nullptr, "a deferred call was replaced before it was made");
        ::new (static_cast<void*>(bytes_)) stored(std::move(function));
        act_ = &act_in_place<stored>;
    }

    void operator()() {
        PHOENIX_ASSERT(act_ != nullptr, "a deferred call is made once");
        std::exchange(act_, nullptr)(bytes_, true);
    }

private:
    using action = void (*)(void* bytes, bool call);

    template <class Stored>
    static void act_in_place(void* bytes, bool call) {
        auto& here = *std::launder(reinterpret_cast<Stored*>(bytes));
        Stored function(std::move(here));
        here.~Stored();
        if (call) {
            function();
        }
    }

    action act_ = nullptr;
    alignas(std::max_align_t) std::byte bytes_[40];
};

} // namespace phoenix::net::detail
