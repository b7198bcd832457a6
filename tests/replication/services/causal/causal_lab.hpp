// Nodes whose causal operations are words.
//
//   causal_lab here;
//   speaker& ann = here.add_speaker();
//   speaker& bob = here.add_speaker();
//   here.settle();
//   ann.say("tea?");
//   here.settle();
//   BOOST_TEST(bob.heard == "tea? ");
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "../../../support/test_cluster.hpp"

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::testing {

/// The handler of a machine's present process. Its state is the set of the words.
class speaker final : public causal::handler {
public:
    explicit speaker(test_node& machine) : host(machine) {
        host.on_start = [this](node& self) {
            heard.clear();
            words_.clear();
            stable_ = {};
            service = &self.open_causal(std::shared_ptr<causal::handler>(std::shared_ptr<void>(), this));
        };
    }

    std::error_code say(std::string_view word, const crdt::version_vector& after = {}) const {
        const auto bytes = key_bytes_of(word);
        return service->publish({bytes.begin(), bytes.end()}, after).error;
    }

    [[nodiscard]] causal::causal_counters counted() const { return service->status().counters; }

    /// True if the handler was told that all of its operations are stable.
    [[nodiscard]] bool is_all_stable() const { return stable_ == service->delivered(); }

    test_node& host;
    causal::causal_service* service = nullptr;
    /// The delivered words, each followed by a space. Words that came with a state are in brackets.
    std::string heard;
    /// The past of the last delivered operation.
    crdt::version_vector last_past;
    /// The dropped words with their errors.
    std::map<std::string, std::error_code> lost;
    /// Called after each delivery, if set.
    std::function<void(const std::string& word)> on_word;
    bool can_deliver = true;
    bool can_save = true;
    bool can_merge = true;

private:
    /// Returns false if the word is known already.
    [[nodiscard]] bool learn(const std::string& word) {
        const bool is_new = !std::ranges::contains(words_, word);
        if (is_new) {
            words_.push_back(word);
        }
        return is_new;
    }

    void deliver(const causal::operation& delivered) override {
        if (!can_deliver) {
            throw std::runtime_error("spilled");
        }
        const std::string word(key_text(delivered.payload));
        static_cast<void>(learn(word));
        heard += word + " ";
        last_past = delivered.past;
        if (on_word) {
            on_word(word);
        }
    }

    void stabilize(const crdt::version_vector& stable) override { stable_ = stable; }

    [[nodiscard]] std::vector<std::byte> save_state() const override {
        if (!can_save) {
            throw std::runtime_error("no ink");
        }
        return crdt::encode(words_);
    }

    void merge_state(std::span<const std::byte> state, const crdt::version_vector& /*covered*/) override {
        if (!can_merge) {
            throw std::runtime_error("no room");
        }
        for (const std::string& word : crdt::decode<std::vector<std::string>>(state)) {
            if (learn(word)) {
                heard += "[" + word + "] ";
            }
        }
    }

    void dropped(std::span<const std::byte> payload, const std::system_error& why) override {
        lost.emplace(key_text(payload), why.code());
    }

    std::vector<std::string> words_;
    crdt::version_vector stable_;
};

class causal_lab : public test_cluster {
public:
    causal_lab() = default;
    causal_lab(const causal_lab&) = delete;
    causal_lab& operator=(const causal_lab&) = delete;

    ~causal_lab() { shut_down(); }

    /// Makes a machine a speaker. By default, adds one that dials all earlier ones.
    speaker& add_speaker(test_node* machine = nullptr) {
        return speakers.emplace_back(machine != nullptr ? *machine : add());
    }

    std::deque<speaker> speakers;
};

} // namespace phoenix::replication::testing
