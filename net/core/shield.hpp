// Marks a strand (net/strand.hpp) as shielded: stopping the awaiting strand does not stop it. Used by shielded().
//
// The loop keeps a list of its shields, and stops the shielded strands only if their operations can no longer
// complete, such as when a simulated process is killed.
#pragma once

#include <phoenix/net/strand.hpp>

namespace phoenix::net::detail {

class shield {
public:
    shield() = default;
    shield(const shield&) = delete;
    shield& operator=(const shield&) = delete;

    ~shield() { leave(); }

    /// `first` is the head of the loop's list.
    void enter(shield*& first, strand& shielded) noexcept {
        PHOENIX_ASSERT(at_ == nullptr, "a shield is in one list at a time");
        shielded_ = &shielded;
        at_ = &first;
        next_ = first;
        if (next_ != nullptr) {
            next_->at_ = &next_;
        }
        first = this;
    }

    void leave() noexcept {
        if (at_ != nullptr) {
            *at_ = next_;
            if (next_ != nullptr) {
                next_->at_ = at_;
            }
            at_ = nullptr;
        }
    }

    /// Stops the strands of all shields in the list. This resumes no coroutine, so the list does not change meanwhile.
    static void stop_all(const shield* first) noexcept {
        for (const shield* each = first; each != nullptr; each = each->next_) {
            PHOENIX_ASSERT(*each->at_ == each, "the links of the list of shields match");
            each->shielded_->request_stop();
        }
    }

private:
    strand* shielded_ = nullptr;
    /// The pointer that points to this shield; null outside a list.
    shield** at_ = nullptr;
    shield* next_ = nullptr;
};

} // namespace phoenix::net::detail
