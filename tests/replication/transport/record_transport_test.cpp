// The records that protect a link without TLS.
#include <phoenix/net/scope.hpp>
#include <phoenix/net/sleep.hpp>

#include "memory_transport.hpp"
#include "simulated.hpp"
#include "transport/frame_stream.hpp"
#include "transport/mac.hpp"
#include "transport/record_transport.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <random>
#include <string>
#include <vector>

#include <openssl/evp.h>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(record_transport_test)

namespace {

using byte_string = std::vector<std::byte>;

[[nodiscard]] byte_string joined(std::initializer_list<std::span<const std::byte>> parts) {
    byte_string all;
    for (const auto& each : parts) {
        all.insert(all.end(), each.begin(), each.end());
    }
    return all;
}

[[nodiscard]] record_keys near_keys(bool encrypts) {
    return {{std::byte{1}}, {std::byte{2}}, encrypts};
}

[[nodiscard]] record_keys far_keys(bool encrypts) {
    return {{std::byte{2}}, {std::byte{1}}, encrypts};
}

[[nodiscard]] std::vector<byte_string> records_of(const record_keys& keys,
                                                  std::initializer_list<std::string_view> texts) {
    auto [near, far] = memory_transport::connect(1024);
    record_transport sender(std::move(near), keys, {});
    std::vector<byte_string> records;
    for (const std::string_view each : texts) {
        BOOST_TEST_REQUIRE(sender.try_write(std::as_bytes(std::span(each))));
        records.push_back(joined({far->try_read().value()}));
    }
    return records;
}

/// Returns the text that a receiver delivers, followed by "!" after an error. The bytes arrive `step` at a time.
[[nodiscard]] std::string delivered(bool encrypts, std::span<const std::byte> bytes,
                                    std::size_t step = 1000) {
    auto [near, far] = memory_transport::connect(1024);
    record_transport receiver(std::move(far), far_keys(encrypts), {});
    std::string text;
    try {
        for (;;) {
            if (const auto data = receiver.try_read()) {
                if (data->empty()) {
                    return text;
                }
                text.append(reinterpret_cast<const char*>(data->data()), data->size());
            } else if (bytes.empty()) {
                near.reset();
            } else {
                const std::size_t size = std::min(step, bytes.size());
                BOOST_TEST_REQUIRE(near->try_write(bytes.first(size)));
                bytes = bytes.subspan(size);
            }
        }
    } catch (const std::system_error&) {
        return text + "!";
    }
}

template <bool Encrypts>
net::task<> write_large_data(net::loop& here) {
    auto [near, far] = memory_transport::connect(std::size_t{1} << 30);
    record_transport sender(std::move(near), near_keys(Encrypts), {});
    record_transport receiver(std::move(far), far_keys(Encrypts), {});
    byte_string data(3'000'000);
    here.random_bytes(data);
    const std::uint64_t turns = here.statistics().turns;
    co_await sender.write(data);
    BOOST_TEST(here.statistics().turns >= turns + 2, "other tasks run after each MiB");
    byte_string found;
    while (const auto part = receiver.try_read()) {
        found.insert(found.end(), part->begin(), part->end());
    }
    BOOST_TEST((found == data));

    // The peer would take anything that follows a part of a frame for the rest of that frame.
    net::scope writing(here);
    writing.spawn(sender.write(data));
    co_await net::yield();
    writing.cancel();
    co_await writing.drain();
    BOOST_TEST(!sender.try_write(std::span(data).first(8)));
}

/// Returns the ciphertext and the tag that OpenSSL's usual interface computes.
[[nodiscard]] byte_string sealed_by_evp(std::span<const std::byte> key, std::uint64_t number,
                                        const byte_string& associated, const byte_string& plain) {
    const std::unique_ptr<EVP_CIPHER_CTX, void (*)(EVP_CIPHER_CTX*)> cipher(EVP_CIPHER_CTX_new(),
                                                                            EVP_CIPHER_CTX_free);
    std::array<unsigned char, 12> nonce{};
    for (std::size_t at = 0; at < sizeof number; ++at) {
        nonce.at(at) = static_cast<unsigned char>(number >> (8 * at));
    }
    byte_string made(plain.size() + sizeof(aes_gcm::tag));
    auto* const out = reinterpret_cast<unsigned char*>(made.data());
    int size = 0;
    EVP_EncryptInit_ex(cipher.get(), key.size() == 32 ? EVP_aes_256_gcm() : EVP_aes_128_gcm(), nullptr,
                       reinterpret_cast<const unsigned char*>(key.data()), nonce.data());
    EVP_EncryptUpdate(cipher.get(), nullptr, &size, reinterpret_cast<const unsigned char*>(associated.data()),
                      static_cast<int>(associated.size()));
    EVP_EncryptUpdate(cipher.get(), out, &size, reinterpret_cast<const unsigned char*>(plain.data()),
                      static_cast<int>(plain.size()));
    EVP_EncryptFinal_ex(cipher.get(), out, &size);
    EVP_CIPHER_CTX_ctrl(cipher.get(), EVP_CTRL_AEAD_GET_TAG, sizeof(aes_gcm::tag), out + plain.size());
    return made;
}

} // namespace

BOOST_AUTO_TEST_CASE(messages_of_all_sizes_have_the_bytes_of_aes_gcm) {
    std::mt19937_64 random(1); // NOLINT(cert-msc32-c,cert-msc51-cpp,bugprone-random-generator-seed)
    const auto any_byte = [&] {
        return static_cast<std::byte>(random());
    };
    byte_string key(16);
    aes_gcm cipher(key);
    for (std::size_t size = 1; size <= record_transport::data_bytes_max;
         size += size < 2100 ? 1 : 1 + size / 64) {
        if (size % 100 == 0) {
            key.resize(size % 300 == 0 ? 32 : 16);
            std::ranges::generate(key, any_byte);
            cipher.set_key(key);
        }
        byte_string message(size);
        std::ranges::generate(message, any_byte);
        const std::uint64_t number = random() >> size % 64;
        BOOST_TEST_REQUIRE(
            std::ranges::equal(cipher.sign(number, message), sealed_by_evp(key, number, message, {})),
            size << " bytes");
        byte_string sealed(size);
        const aes_gcm::tag tag = cipher.encrypt(number, message, sealed.data());
        BOOST_TEST_REQUIRE((joined({sealed, tag}) == sealed_by_evp(key, number, {}, message)),
                           size << " bytes");
        byte_string opened(size);
        BOOST_TEST_REQUIRE(!cipher.decrypt(number + 1, sealed, opened.data(), tag), size << " bytes");
        BOOST_TEST_REQUIRE((cipher.decrypt(number, sealed, sealed.data(), tag) && sealed == message),
                           size << " bytes");
    }
}

BOOST_AUTO_TEST_CASE(a_key_encrypts_a_limited_number_of_records) {
    const digest256 key{std::byte{7}};
    record_cipher sending(key, true);
    record_cipher receiving(key, true);
    const byte_string data(20, std::byte{1});
    for (const std::uint64_t number : {0UL, 65'535UL, 65'536UL, 65'537UL, 131'072UL, UINT64_MAX}) {
        byte_string record(data.size() + record_cipher::overhead_bytes);
        sending.seal(number, data, record.data());
        const std::uint64_t period = number >> 16U;
        const digest256 expected = hmac_sha256({reinterpret_cast<const char*>(key.data()), key.size()}, "",
                                               std::as_bytes(std::span(&period, 1)));
        BOOST_TEST(std::ranges::equal(std::span(record).subspan(8),
                                      sealed_by_evp(std::span(expected).first(16), number, {}, data)),
                   number);
        byte_string room(data.size());
        BOOST_TEST(std::ranges::equal(
                       receiving.open(number, record, room.data()).value_or(std::span<std::byte>()), data),
                   number);
    }
}

BOOST_AUTO_TEST_CASE(records_deliver_their_data_however_they_are_split) {
    for (const bool encrypts : {true, false}) {
        const auto records = records_of(near_keys(encrypts), {"green", " ", "tea"});
        const byte_string all = joined({records[0], records[1], records[2]});
        for (std::size_t step = 1; step <= all.size(); ++step) {
            BOOST_TEST(delivered(encrypts, all, step) == "green tea");
        }
    }
    run_simulated(&write_large_data<true>);
    run_simulated(&write_large_data<false>);
}

BOOST_AUTO_TEST_CASE(no_byte_of_an_altered_record_is_delivered) {
    for (const bool encrypts : {true, false}) {
        const auto records = records_of(near_keys(encrypts), {"green", " ", "tea"});
        for (std::size_t bit = 0; bit < 8 * records[1].size(); ++bit) {
            byte_string flipped = records[1];
            flipped[bit / 8] ^= std::byte{1} << (bit % 8);
            BOOST_TEST(delivered(encrypts, joined({records[0], flipped, records[2]}), 1 + bit % 2 * 999) ==
                       "green!");
        }
        BOOST_TEST(delivered(encrypts, joined({records[0], records[2]})) == "green!");
        BOOST_TEST(delivered(encrypts, joined({records[0], records[0]})) == "green!");
        BOOST_TEST(delivered(encrypts, joined({records[1], records[0]})) == "!");
        BOOST_TEST(delivered(encrypts, joined({records[0], std::span(records[1]).first(20)})) == "green!");
        BOOST_TEST(delivered(encrypts,
                             records_of(far_keys(encrypts), {"a record of the other direction"})[0]) == "!");
    }
}

BOOST_AUTO_TEST_CASE(only_a_frame_in_an_encrypted_record_needs_no_checksum) {
    const auto is_accepted = [](bool encrypts) {
        constexpr auto kind = codec::frame_kind::rpc_request;
        byte_string unchecked = joined({codec::frame::of(kind, codec::lane_of(kind), {}).bytes()});
        std::fill_n(unchecked.begin(), 4, std::byte{0});
        auto [near, far] = memory_transport::connect(1024);
        record_transport sender(std::move(near), near_keys(encrypts), {});
        frame_stream frames(std::move(far), {});
        frames.begin_records(far_keys(encrypts));
        BOOST_TEST_REQUIRE(sender.try_write(unchecked));
        try {
            return frames.try_read().has_value();
        } catch (const std::system_error&) {
            return false;
        }
    };
    BOOST_TEST(is_accepted(true));
    BOOST_TEST(!is_accepted(false));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
