// A message of another serialization library, such as Protocol Buffers or FlatBuffers, as a value.
//
//   lww_map<std::string, encoded<Route>> routes;
//   routes.put(here, "api", encoded(route), now);    // encodes the message once
//   (*routes.find("api"))->weight();
//
// The value is the writer's bytes: they are stored, sent, hashed and compared. So the encoder need not be
// deterministic, and unknown fields survive. Messages are verified when they are read. Copies share one immutable
// message.
//
// Phoenix checks no schema. In Protocol Buffers, never add a field to a `oneof`: old code keeps it as an unknown field
// when it sets another one. Old and new code then read different alternatives from the same bytes.
//
// Classes in the style of Protocol Buffers work as they are. For FlatBuffers, include replication/flatbuffer.hpp. For
// other libraries, specialize message_format.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/memory.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <limits>
#include <memory>
#include <span>
#include <string>
#include <type_traits>
#include <vector>

namespace phoenix::crdt {

/// Connects a serialization library. A specialization has these static members:
///
/// - `parse(std::span<const std::byte>)` returns a plain or smart pointer to the message; null for invalid bytes. The
///   bytes are not empty, are aligned to 32 bytes, and outlive the result.
/// - `empty()` returns a lasting reference to the message without fields, for which zero bytes stand.
/// - `serialize(const Message&)` returns a contiguous range of bytes or characters. It is optional.
/// - `parsed_bytes(const Message&)` estimates the memory of a parsed message, for node_options::memory_max. Without it,
///   a message behind a smart pointer counts as its class and a second copy of its bytes, which may be far too little.
template <class Message>
struct message_format;

template <class Message>
    requires requires(Message& message, std::string text) {
        message.SerializeToString(&text);
        message.ParseFromArray(text.data(), 0);
    }
struct message_format<Message> {
    [[nodiscard]] static std::unique_ptr<const Message> parse(std::span<const std::byte> bytes) {
        auto message = std::make_unique<Message>();
        if (bytes.size() > std::size_t{std::numeric_limits<int>::max()} ||
            !message->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
            return nullptr;
        }
        return message;
    }

    [[nodiscard]] static const Message& empty() {
        static const Message message{};
        return message;
    }

    [[nodiscard]] static std::string serialize(const Message& message) {
        std::string text;
        if (!message.SerializeToString(&text)) {
            throw_error(errc::invalid_operation,
                        "expected a complete message, found that SerializeToString() fails");
        }
        return text;
    }

    /// The lite runtime of Protocol Buffers cannot measure a message.
    [[nodiscard]] static std::size_t parsed_bytes(const Message& message)
        requires requires { message.SpaceUsedLong(); }
    {
        return message.SpaceUsedLong();
    }
};

template <class Message>
class encoded {
    using format = message_format<Message>;

public:
    static constexpr bool is_canonical = true;

    /// Makes the message without fields. It lacks even those that its schema requires.
    encoded() = default;

    /// Throws errc::invalid_operation if the message cannot be encoded.
    explicit encoded(const Message& message) {
        const auto serialized = format::serialize(message);
        *this = from_bytes(std::as_bytes(std::span(serialized)));
    }

    /// Copies and verifies an encoded message. Throws decode_error.
    [[nodiscard]] static encoded from_bytes(std::span<const std::byte> bytes) { return parse(bytes, 0); }

    /// The message and the bytes are valid as long as any copy of this value exists.
    [[nodiscard]] const Message& operator*() const { return content_ ? *content_->message : format::empty(); }

    [[nodiscard]] const Message* operator->() const { return &**this; }

    [[nodiscard]] std::span<const std::byte> bytes() const noexcept {
        return content_ ? content_->bytes : std::span<const std::byte>();
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter /*meter*/) const {
        if (content_ == nullptr) {
            return 0;
        }
        std::size_t parsed = 0;
        if constexpr (requires { format::parsed_bytes(**this); }) {
            parsed = format::parsed_bytes(**this);
        } else if constexpr (!std::is_pointer_v<decltype(content::message)>) {
            parsed = sizeof(Message) + bytes().size();
        }
        return heap_meter::block(sizeof(content)) + heap_meter::block(bytes().size()) +
               heap_meter::block(parsed);
    }

    friend bool operator==(const encoded& a, const encoded& b) noexcept {
        return std::ranges::equal(a.bytes(), b.bytes());
    }

    void write(byte_writer& out) const {
        out.write_varint(bytes().size());
        out.write_raw(bytes());
    }

    [[nodiscard]] static encoded read(byte_reader& in) {
        const std::size_t at = in.position();
        return parse(in.read_raw(in.read_count(1, "bytes")), at);
    }

    static void skip_encoding(byte_reader& in, std::type_identity<encoded> /*own*/) {
        static_cast<void>(in.read_string());
    }

private:
    struct alignas(32) block {
        std::array<std::byte, 32> bytes;
    };

    struct content {
        std::vector<block> memory;
        std::span<std::byte> bytes;
        decltype(format::parse(std::span<const std::byte>())) message{};
    };

    /// `at` is the position for an error.
    [[nodiscard]] static encoded parse(std::span<const std::byte> bytes, std::size_t at) {
        encoded made;
        if (bytes.empty()) {
            return made;
        }
        auto copy = std::make_shared<content>();
        copy->memory.resize((bytes.size() + sizeof(block) - 1) / sizeof(block));
        copy->bytes = std::as_writable_bytes(std::span(copy->memory)).first(bytes.size());
        std::copy(bytes.begin(), bytes.end(), copy->bytes.begin());
        copy->message = format::parse(copy->bytes);
        if (!copy->message) {
            byte_reader::fail_at(at, "a valid message, found bytes that its parser refuses");
        }
        made.content_ = std::move(copy);
        return made;
    }

    std::shared_ptr<const content> content_;
};

} // namespace phoenix::crdt
