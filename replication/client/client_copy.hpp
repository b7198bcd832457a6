// A client's copy of the objects, and the subscribers of their changes.
//
//   client_copy copy(types, frames, log_failure);
//   copy.begin();                                   // for each link
//   copy.apply(message);
//
// Each link fills a new store. Readers keep the previous store until the new one is complete. Not thread-safe.
#pragma once

#include <phoenix/codec/client_messages.hpp>
#include <phoenix/replication/core/callback_list.hpp>
#include <phoenix/replication/shard/store/object_store.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace phoenix::replication {

class client_copy {
public:
    using subscribers = callback_list<stored_object>;

    /// `types` must outlive the copy. `failed` gets the exceptions of subscribers.
    client_copy(const type_registry& types, const codec::limits& frames, subscribers::error_handler failed);

    /// The last complete copy; empty before the first. Valid until a further copy is complete.
    [[nodiscard]] object_store& objects() const noexcept { return *current_; }

    /// Begins a new copy, and drops an incomplete one.
    void begin();

    /// True if the copy that was begun last is complete.
    [[nodiscard]] bool is_complete() const noexcept { return next_ == nullptr; }

    /// The entry of which only a part has arrived, if any.
    [[nodiscard]] const std::optional<codec::copy_entry>& partial() const noexcept { return partial_; }

    /// Applies the entries, and then notifies the subscribers. Throws errc::protocol_violation or crdt::decode_error.
    void apply(codec::client_objects message);

    /// Applies one whole entry from a repair. Notifies and throws like apply().
    void repair(const codec::copy_entry& entry);

    /// For an erased object, subscribers get an empty one with the same type and key.
    [[nodiscard]] subscription subscribe(subscribers::callback callback) {
        return to_all_.add(std::move(callback));
    }

    [[nodiscard]] subscription subscribe(const object_type& type, std::string key,
                                         subscribers::callback callback);

private:
    /// The id of a type's latest version, and a key.
    using object_name = std::pair<std::uint64_t, std::string>;

    [[nodiscard]] std::unique_ptr<object_store> make_store() const;
    /// Joins the parts of large states, and leaves only whole entries in the message.
    void assemble(codec::client_objects& message);
    /// Returns false if the entry erases an object that does not exist.
    bool store(const codec::copy_entry& entry);
    void replace_store();
    void notify(const object_type& type, const std::string& key);

    const type_registry& types_;
    const std::uint64_t object_bytes_max_;
    const subscribers::error_handler failed_;
    std::unique_ptr<object_store> current_;
    std::unique_ptr<object_store> next_;
    std::optional<codec::copy_entry> partial_;
    subscribers to_all_;
    std::map<object_name, subscribers> to_one_;
    /// The size of `to_one_` at which ended subscriptions are dropped.
    std::size_t next_sweep_ = 0;
};

} // namespace phoenix::replication
