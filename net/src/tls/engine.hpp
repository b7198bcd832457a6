// One side of a TLS connection, as a state machine without I/O.
//
//   tls_engine engine(setup, out, now, server);
//   while (!engine.shake_hands() && !engine.has_failed()) { engine.receive(next_bytes()); }
//   engine.write(request);                        // calls out.send()
//
// Errors are std::system_error with a tls_errc. The first error is final. shake_hands() and read() only record it.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/net/detail/failure.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/net/tls/context.hpp>

#include "tls/setup.hpp"

#include <cstddef>
#include <cstdint>
#include <ctime>
#include <exception>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace phoenix::net::detail {

class tls_engine {
public:
    /// The most data in one record.
    static constexpr std::size_t record_bytes_max = sizeof(record_pool::buffer);

    class output {
    public:
        /// Copies bytes for the peer. An exception makes the engine fail with that exception.
        virtual void send(std::span<const std::byte> bytes) = 0;

    protected:
        ~output() = default;
    };

    /// The server of a client.
    struct target {
        std::string name;
        /// Servers that share a name do not share their sessions.
        std::string address;
        bool checks_name = true;
    };

    /// Acts as a server if `server` is empty. Certificates must be valid at `now`.
    tls_engine(std::shared_ptr<tls_setup> setup, output& out, wall_time now,
               const std::optional<target>& server);

    tls_engine(const tls_engine&) = delete;
    tls_engine& operator=(const tls_engine&) = delete;
    ~tls_engine();

    [[nodiscard]] const std::shared_ptr<tls_setup>& setup() const noexcept { return setup_; }

    [[nodiscard]] const tls_options& options() const noexcept { return setup_->options(); }

    /// True if the engine cannot continue without receive().
    [[nodiscard]] bool needs_input() const noexcept {
        return input_.empty() && !has_unread_data_ && !has_input_ended_ && !has_peer_closed_ && !failure_;
    }

    /// Lends bytes from the peer, until needs_input() is true again. An empty span is the end of the connection.
    void receive(std::span<const std::byte> bytes) noexcept {
        PHOENIX_ASSERT(input_.empty(), "a TLS engine gets more input only after it has used the last",
                       input_.size());
        input_ = bytes;
        has_input_ended_ = bytes.empty();
    }

    /// Returns true once the handshake is complete, and false if it needs input or has_failed().
    [[nodiscard]] bool shake_hands();

    /// Decrypts as much as fits. Returns the number of bytes: 0 if it needs input, if has_peer_closed(), or after an
    /// error. Data from before an error is returned first. Precondition: `out` is not empty.
    [[nodiscard]] std::size_t read(std::span<std::byte> out);

    /// Returns the error that has kept read() from returning data, if there is one.
    [[nodiscard]] std::optional<failure> read_failure() const noexcept;

    /// Sends one record. Precondition: `data` has 1 to record_bytes_max bytes.
    void write(std::span<const std::byte> data);

    /// Sends close_notify, unless the handshake is incomplete or the engine has failed. The engine may fail here.
    void close();

    [[nodiscard]] bool is_established() const noexcept { return is_established_; }

    [[nodiscard]] bool has_peer_closed() const noexcept { return has_peer_closed_; }

    /// A truncated input still allows writes, and does not count as a failure.
    [[nodiscard]] bool has_failed() const noexcept { return failure_ != nullptr; }

    /// Null unless has_failed().
    [[nodiscard]] const std::exception_ptr& error() const noexcept { return failure_; }

    void throw_if_failed() const {
        if (failure_) [[unlikely]] {
            std::rethrow_exception(failure_);
        }
    }

    [[nodiscard]] tls_session session() const;

    /// Throws if a handshake at `now`, with the authorities and revocations of `trusted`, would refuse the peer.
    void verify_peer(const tls_setup& trusted, wall_time now) const;

    /// Throws if such a handshake would refuse `chain` as that of a server (`is_server`), or of a client.
    static void verify(const tls_setup& trusted, tls_setup::chain chain, bool is_server, wall_time now);

    void export_key(std::string_view label, std::span<std::byte> out) const;

private:
    // Key updates and tickets are small, but expensive. So a peer may send 32 at once, and then one for every 16 records.
    static constexpr unsigned records_per_message = 16;
    static constexpr unsigned message_credit_max = 32 * records_per_message;

    [[nodiscard]] static const BIO_METHOD* channel();
    [[nodiscard]] static tls_engine& engine_of(const SSL* ssl) noexcept;

    // OpenSSL's callbacks.
    static int pull(BIO* channel, char* out, std::size_t size, std::size_t* filled) noexcept;
    static int push(BIO* channel, const char* bytes, std::size_t size, std::size_t* taken) noexcept;
    static int check_certificate(int is_valid, X509_STORE_CTX* verification) noexcept;
    static int keep_session(SSL* ssl, SSL_SESSION* session) noexcept;
    static SSL_TICKET_RETURN check_ticket(SSL* ssl, SSL_SESSION* session, const unsigned char* key_name,
                                          std::size_t key_name_size, SSL_TICKET_STATUS status,
                                          void* user) noexcept;

    static void check_message(int is_sent, int version, int content, const void* bytes, std::size_t size,
                              SSL* ssl, void* user) noexcept;

    void set_server(const target& server);
    [[nodiscard]] bool can_resume(SSL_SESSION& session) const noexcept;

    /// True if the input that was read so far ends inside a record.
    [[nodiscard]] bool has_partial_record() const noexcept;

    /// Makes this engine the tls_setup::active_engine.
    void become_active() noexcept;
    /// Frees OpenSSL's buffers for records, unless they hold input.
    void release_buffers() noexcept;

    /// Handles the result of a call of OpenSSL that has not succeeded.
    void handle_error(int result);
    [[nodiscard]] std::exception_ptr explain_failure();

    const std::shared_ptr<tls_setup> setup_;
    output& out_;
    const std::time_t began_;
    /// The key of a client's session in the setup.
    std::string server_;
    /// The time of the full handshake behind the session that a client has offered.
    std::time_t resumable_since_ = 0;
    owned<SSL> ssl_;
    std::span<const std::byte> input_;
    /// The certificate in the peer's chain that has failed the verification.
    owned<X509> refused_;
    std::exception_ptr failure_;
    std::uint32_t records_with_key_ = 0;
    unsigned message_credit_ = message_credit_max;
    /// True if OpenSSL holds decrypted data for which the last read had no room.
    bool has_unread_data_ = false;
    bool has_unwanted_message_ = false;
    bool is_established_ = false;
    bool has_peer_closed_ = false;
    bool has_input_ended_ = false;
};

} // namespace phoenix::net::detail
