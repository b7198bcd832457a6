// OpenSSL has two interfaces to GCM, which give the same bytes. EVP has the fastest loops, but looks up 17 parameters
// by name for each message, which takes 2,000 instructions. So a short message goes through CRYPTO_gcm128 instead. That
// interface asks its caller for the encrypted counter blocks, and one call of EVP makes all of them.
#include "transport/aes_gcm.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/error.hpp>

#include <bit>
#include <cstring>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/modes.h>

namespace phoenix::replication {

namespace {

static_assert(std::endian::native == std::endian::little, "the nonce begins with the number's lowest byte");

constexpr std::size_t aes_block_bytes = 16;
constexpr std::size_t short_bytes_max = 2048;
/// Counter blocks are made in groups of this size, which saves most of the loop's instructions.
constexpr std::size_t blocks_at_once = 8;

using block [[gnu::vector_size(aes_block_bytes)]] = std::uint64_t;
/// Element n is the encrypted block with the counter n. Counter 1 masks the tag, and the data begins at counter 2.
using key_stream = std::array<block, 1 + blocks_at_once + short_bytes_max / aes_block_bytes>;
using nonce = std::array<unsigned char, 12>;
using evp_context = std::unique_ptr<EVP_CIPHER_CTX, void (*)(EVP_CIPHER_CTX*)>;

static_assert(key_stream().size() <= 256, "a counter fits into the last byte of its block");

[[gnu::always_inline]] inline void expect_success(bool succeeded) {
    if (!succeeded) [[unlikely]] {
        throw_error(errc::cryptography_failed, "OpenSSL failed to compute AES-GCM");
    }
}

[[nodiscard]] const unsigned char* as_chars(const void* bytes) noexcept {
    return static_cast<const unsigned char*>(bytes);
}

[[nodiscard]] unsigned char* as_chars(void* bytes) noexcept {
    return static_cast<unsigned char*>(bytes);
}

[[nodiscard]] nonce nonce_of(std::uint64_t number) noexcept {
    nonce made{};
    std::memcpy(made.data(), &number, sizeof number);
    return made;
}

} // namespace

struct aes_gcm::state {
    // --- The block cipher, as CRYPTO_gcm128 calls it.

    static void encrypt_block(const unsigned char* counter, unsigned char* out, const void* self) {
        std::memcpy(out, static_cast<const state*>(self)->find(counter), aes_block_bytes);
    }

    static void apply_blocks(const unsigned char* in, unsigned char* out, std::size_t count, const void* self,
                             const unsigned char* first_counter) {
        const block* const masks = static_cast<const state*>(self)->find(first_counter);
#pragma GCC unroll 8
        for (std::size_t index = 0; index < count; ++index) {
            block each;
            std::memcpy(&each, in + index * aes_block_bytes, aes_block_bytes);
            each ^= masks[index];
            std::memcpy(out + index * aes_block_bytes, &each, aes_block_bytes);
        }
    }

    [[nodiscard]] const block* find(const unsigned char* counter) const noexcept {
        return stream + counter[aes_block_bytes - 1];
    }

    // --- Messages.

    void encrypt_in_place(block* first, std::size_t count) const {
        expect_success(EVP_Cipher(blocks.get(), as_chars(first), as_chars(first),
                                  static_cast<unsigned>(count * aes_block_bytes)) > 0);
    }

    /// Begins a message with `size` encrypted bytes. `room` must live until the message has its tag.
    void begin_short(std::uint64_t number, std::size_t size, key_stream& room) {
        const std::size_t count = 1 + (size + aes_block_bytes - 1) / aes_block_bytes;
        constexpr block step{0, std::uint64_t{1} << 56U};
        block counter{number, 0};
        for (std::size_t first = 1; first <= count; first += blocks_at_once) {
            for (block& each : std::span<block, blocks_at_once>(room.data() + first, blocks_at_once)) {
                each = counter += step;
            }
        }
        encrypt_in_place(&room[1], count);
        stream = room.data();
        CRYPTO_gcm128_setiv(short_messages.get(), nonce_of(number).data(), sizeof(nonce));
    }

    [[nodiscard]] tag finish_short() const {
        tag made;
        CRYPTO_gcm128_tag(short_messages.get(), as_chars(made.data()), made.size());
        return made;
    }

    /// Decrypts if `claimed` is not null, and returns false if that tag is wrong.
    [[nodiscard]] bool convert_long(std::uint64_t number, std::span<const std::byte> in, std::byte* out,
                                    tag* claimed) const {
        EVP_CIPHER_CTX* const context = long_messages.get();
        int size = 0;
        expect_success(EVP_CipherInit_ex(context, nullptr, nullptr, nullptr, nonce_of(number).data(),
                                         claimed == nullptr) == 1 &&
                       EVP_CipherUpdate(context, as_chars(out), &size, as_chars(in.data()),
                                        static_cast<int>(in.size())) == 1 &&
                       (claimed == nullptr || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, sizeof(tag),
                                                                  claimed->data()) == 1));
        return EVP_CipherFinal_ex(context, as_chars(out), &size) == 1;
    }

    evp_context blocks{EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free};
    evp_context long_messages{EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free};
    std::unique_ptr<GCM128_CONTEXT, void (*)(GCM128_CONTEXT*)> short_messages{nullptr, CRYPTO_gcm128_release};
    /// The key_stream of the present message, on its caller's stack.
    const block* stream = nullptr;
};

aes_gcm::aes_gcm(std::span<const std::byte> key) : state_(std::make_unique<state>()) {
    expect_success(state_->blocks != nullptr && state_->long_messages != nullptr);
    set_key(key);
}

aes_gcm::~aes_gcm() = default;

void aes_gcm::set_key(std::span<const std::byte> key) {
    const bool is_long = key.size() == 32;
    PHOENIX_ASSERT(is_long || key.size() == 16, "a key has 128 or 256 bits", key.size());
    expect_success(EVP_EncryptInit_ex(state_->blocks.get(), is_long ? EVP_aes_256_ecb() : EVP_aes_128_ecb(),
                                      nullptr, as_chars(key.data()), nullptr) == 1 &&
                   EVP_EncryptInit_ex(state_->long_messages.get(),
                                      is_long ? EVP_aes_256_gcm() : EVP_aes_128_gcm(), nullptr,
                                      as_chars(key.data()), nullptr) == 1);
    // The key of GHASH is the encrypted block of zeros.
    block hash_key{};
    state_->encrypt_in_place(&hash_key, 1);
    state_->stream = &hash_key;
    state_->short_messages.reset(CRYPTO_gcm128_new(state_.get(), state::encrypt_block));
    state_->stream = nullptr;
    expect_success(state_->short_messages != nullptr);
}

aes_gcm::tag aes_gcm::encrypt(std::uint64_t number, std::span<const std::byte> plain, std::byte* out) {
    if (plain.size() > short_bytes_max) {
        tag made;
        expect_success(state_->convert_long(number, plain, out, nullptr) &&
                       EVP_CIPHER_CTX_ctrl(state_->long_messages.get(), EVP_CTRL_AEAD_GET_TAG, sizeof made,
                                           made.data()) == 1);
        return made;
    }
    key_stream room;
    state_->begin_short(number, plain.size(), room);
    expect_success(CRYPTO_gcm128_encrypt_ctr32(state_->short_messages.get(), as_chars(plain.data()),
                                               as_chars(out), plain.size(), state::apply_blocks) == 0);
    return state_->finish_short();
}

bool aes_gcm::decrypt(std::uint64_t number, std::span<const std::byte> sealed, std::byte* out,
                      tag_view claimed) {
    if (sealed.size() > short_bytes_max) {
        tag copy;
        std::memcpy(copy.data(), claimed.data(), copy.size());
        return state_->convert_long(number, sealed, out, &copy);
    }
    key_stream room;
    state_->begin_short(number, sealed.size(), room);
    GCM128_CONTEXT* const context = state_->short_messages.get();
    return CRYPTO_gcm128_decrypt_ctr32(context, as_chars(sealed.data()), as_chars(out), sealed.size(),
                                       state::apply_blocks) == 0 &&
           CRYPTO_gcm128_finish(context, as_chars(claimed.data()), claimed.size()) == 0;
}

aes_gcm::tag aes_gcm::sign(std::uint64_t number, std::span<const std::byte> message) {
    key_stream room;
    state_->begin_short(number, 0, room);
    // GMAC is GCM with the whole message as associated data, and nothing to encrypt.
    expect_success(
        CRYPTO_gcm128_aad(state_->short_messages.get(), as_chars(message.data()), message.size()) == 0);
    return state_->finish_short();
}

bool aes_gcm::verify(std::uint64_t number, std::span<const std::byte> message, tag_view claimed) {
    const tag right = sign(number, message);
    return CRYPTO_memcmp(right.data(), claimed.data(), right.size()) == 0;
}

} // namespace phoenix::replication
