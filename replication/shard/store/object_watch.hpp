// Marks an object that has subscribers, and collects its changes for them.
//
//   object_watch basket(types.at<text_set>(), "basket");
//   basket.collect_news();
//   objects.add_watch(basket);
//   ...                                         // the object changes
//   const auto news = basket.take_news();       // all changes since collect_news(), as one delta
//
// Use only on the store's thread.
#pragma once

#include <phoenix/replication/shard/store/type_registry.hpp>

#include <memory>
#include <string>
#include <utility>

namespace phoenix::replication {

class object_watch {
public:
    object_watch(const object_type& type, std::string key) noexcept : type_(type), key_(std::move(key)) {}

    object_watch(const object_watch&) = delete;
    object_watch& operator=(const object_watch&) = delete;
    ~object_watch() = default;

    [[nodiscard]] const object_type& type() const noexcept { return type_; }

    [[nodiscard]] const std::string& key() const noexcept { return key_; }

    /// Starts to collect the object's changes for take_news(). This makes each change more expensive.
    void collect_news() {
        if (delta_ == nullptr) {
            delta_ = type_.create_delta();
        }
    }

    /// Returns the join of all changes since the last call; null if collect_news() was not called.
    [[nodiscard]] std::unique_ptr<object_delta> take_news() {
        return delta_ != nullptr ? std::exchange(delta_, type_.create_delta()) : nullptr;
    }

private:
    friend class object_store;

    const object_type& type_;
    const std::string key_;
    std::unique_ptr<object_delta> delta_;
};

} // namespace phoenix::replication
