// A store for the rarely used fields of a `composite`. An unused store takes only the memory of a pointer.
//
//   struct page {
//       causal_register_store<std::string> title;
//       boxed_store<or_set_store<std::string>> tags;     // most pages have none
//       static constexpr auto fields() {
//           return std::tuple(field("title", &page::title), field("tags", &page::tags));
//       }
//   };
//   composite<page> home;
//   home.update(here, &page::tags, [](auto&& tags) { tags.add("news"); });
//   home.at(&page::tags).contains("news");
//
// A boxed store is read, changed and serialized like the store that it wraps.
#pragma once

#include <phoenix/crdt/detail/causal_edit.hpp>
#include <phoenix/crdt/detail/dot_store.hpp>
#include <phoenix/crdt/detail/store_members.hpp>
#include <phoenix/crdt/detail/store_view.hpp>
#include <phoenix/crdt/explain.hpp>

#include <memory>
#include <utility>

namespace phoenix::crdt {

template <detail::dot_store Store>
class boxed_store {
public:
    using operation = typename Store::operation;

    class editor : public Store::editor {
    public:
        editor(boxed_store& mine, boxed_store& delta, detail::causal_edit& edit)
            : Store::editor(mine.filled(), delta.filled(), edit) {}
    };

    boxed_store() = default;

    boxed_store(const boxed_store& other)
        : box_(other.box_ != nullptr ? std::make_unique<Store>(*other.box_) : nullptr) {}

    boxed_store(boxed_store&&) noexcept = default;

    boxed_store& operator=(const boxed_store& other) {
        *this = boxed_store(other);
        return *this;
    }

    boxed_store& operator=(boxed_store&&) noexcept = default;
    ~boxed_store() = default;

    [[nodiscard]] const Store& get() const noexcept {
        static const Store nothing;
        return box_ != nullptr ? *box_ : nothing;
    }

    [[nodiscard]] bool empty() const noexcept { return box_ == nullptr || box_->empty(); }

    [[nodiscard]] bool is_present() const noexcept { return box_ != nullptr && detail::is_present(*box_); }

    [[nodiscard]] bool may_compact() const noexcept { return box_ != nullptr && detail::may_compact(*box_); }

    [[nodiscard]] bool may_tidy() const noexcept { return box_ != nullptr && detail::may_tidy(*box_); }

    [[nodiscard]] bool needs_fold(const detail::fold_pass& pass) const noexcept
        requires detail::foldable_store<Store>
    {
        return box_ != nullptr && box_->needs_fold(pass);
    }

    [[nodiscard]] std::size_t nested_keys() const noexcept {
        return box_ != nullptr ? detail::nested_keys(*box_) : 0;
    }

    template <class Visitor>
    void for_each_dot(Visitor&& visit) const {
        if (box_ != nullptr) {
            box_->for_each_dot(std::forward<Visitor>(visit));
        }
    }

    void join(const boxed_store& theirs, const detail::join_scope& scope, detail::dot_changes& changes) {
        if (box_ == nullptr && theirs.empty()) {
            return;
        }
        filled().join(theirs.get(), scope, changes);
        if (box_->empty()) {
            box_.reset();
        }
    }

    void clear(detail::dot_changes& changes) {
        if (box_ != nullptr) {
            box_->clear(changes);
            box_.reset();
        }
    }

    void compact(const detail::stable_dots& stable, detail::dot_changes& changes)
        requires detail::compactable_store<Store>
    {
        if (box_ != nullptr) {
            box_->compact(stable, changes);
            if (box_->empty()) {
                box_.reset();
            }
        }
    }

    [[nodiscard]] boxed_store restricted(const detail::slot_map& slots, const causal_context& wanted) const {
        return box_ != nullptr ? boxed_store(box_->restricted(slots, wanted)) : boxed_store();
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(box_); }

    [[nodiscard]] bool equals(const boxed_store& theirs, const detail::slot_map& slots) const {
        return get().equals(theirs.get(), slots);
    }

    void write(byte_writer& out, const detail::slot_ranks& ranks) const { get().write(out, ranks); }

    [[nodiscard]] static boxed_store read(byte_reader& in, const causal_context& context) {
        return boxed_store(Store::read(in, context));
    }

    void explain(explanation& facts, const causal_context& context) const {
        if (box_ != nullptr) {
            box_->explain(facts, context);
        }
    }

private:
    template <class...>
    friend class detail::converter;

    explicit boxed_store(Store&& store)
        : box_(store.empty() ? nullptr : std::make_unique<Store>(std::move(store))) {}

    [[nodiscard]] Store& filled() {
        if (box_ == nullptr) {
            box_ = std::make_unique<Store>();
        }
        return *box_;
    }

    std::unique_ptr<Store> box_;
};

namespace detail {

template <class Store>
struct seen<boxed_store<Store>> {
    using type = typename seen<Store>::type;
    using pointer = typename seen<Store>::pointer;

    [[nodiscard]] static type show(const boxed_store<Store>& store, const causal_context& context) noexcept {
        return seen<Store>::show(store.get(), context);
    }

    [[nodiscard]] static pointer point(const boxed_store<Store>* store,
                                       const causal_context& context) noexcept {
        return seen<Store>::point(store != nullptr ? &store->get() : nullptr, context);
    }
};

} // namespace detail

} // namespace phoenix::crdt
