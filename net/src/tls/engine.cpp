#include "tls/engine.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/tls/context.hpp>

#include "tls/openssl.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <string>
#include <system_error>
#include <utility>

#include <openssl/err.h>

namespace phoenix::net::detail {

namespace {

/// The lifetime of a session, which is also the default of OpenSSL for tickets.
constexpr std::time_t session_seconds = 7200;

/// SSL_get_error() would take an error that other code has left in this thread's queue for one of the last call.
void forget_earlier_errors() noexcept {
    if (ERR_peek_error() != 0) {
        ERR_clear_error();
    }
}

long control_channel(BIO* /*channel*/, int command, long /*number*/, void* /*pointer*/) noexcept {
    return command == BIO_CTRL_FLUSH ? 1 : 0;
}

[[nodiscard]] bool has_list_for(const X509_STORE_CTX& verification, const X509& certificate) noexcept {
    const owned<STACK_OF(X509_CRL)> lists(
        X509_STORE_CTX_get1_crls(&verification, X509_get_issuer_name(&certificate)));
    return sk_X509_CRL_num(lists.get()) > 0;
}

/// True if the present error only says that no revocation list covers a certificate which needs none.
[[nodiscard]] bool needs_no_list(const X509_STORE_CTX& verification) noexcept {
    const int error = X509_STORE_CTX_get_error(&verification);
    const int depth = X509_STORE_CTX_get_error_depth(&verification);
    // A root is trusted because it is among the authorities, so its own list need not cover it.
    if (depth > 0 && depth == sk_X509_num(X509_STORE_CTX_get0_chain(&verification)) - 1) {
        // OpenSSL tries the list of an intermediate's issuer with the intermediate's own key. tls_setup has applied it.
        const bool is_root = X509_self_signed(X509_STORE_CTX_get_current_cert(&verification), 0) == 1;
        return error == X509_V_ERR_UNABLE_TO_GET_CRL || error == X509_V_ERR_DIFFERENT_CRL_SCOPE ||
               (error == X509_V_ERR_CRL_SIGNATURE_FAILURE && !is_root);
    }
    // Otherwise, one revocation list would make every other issuer need a list, too. OpenSSL reports the same error for a
    // list that it cannot use, and that must not be forgiven.
    return error == X509_V_ERR_UNABLE_TO_GET_CRL &&
           !has_list_for(verification, *X509_STORE_CTX_get_current_cert(&verification));
}

/// Removes the parts that a certificate never has: the zone of an IPv6 address, and the final dot of an absolute name.
[[nodiscard]] std::string certified_form(const std::string& name) {
    if (name.contains(':')) {
        return name.substr(0, name.find('%'));
    }
    return name.substr(0, name.size() - (name.ends_with('.') ? 1 : 0));
}

[[nodiscard]] int verification_mode(tls_client_certificates wanted) noexcept {
    switch (wanted) {
    case tls_client_certificates::ignored:
        return SSL_VERIFY_NONE;
    case tls_client_certificates::optional:
        return SSL_VERIFY_PEER;
    case tls_client_certificates::required:
        break;
    }
    return SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
}

[[nodiscard]] tls_errc code_of_verification(long result) noexcept {
    switch (result) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return tls_errc::certificate_expired;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return tls_errc::certificate_not_yet_valid;
    case X509_V_ERR_CERT_REVOKED:
        return tls_errc::certificate_revoked;
    case X509_V_ERR_CRL_HAS_EXPIRED:
    case X509_V_ERR_CRL_NOT_YET_VALID:
    case X509_V_ERR_CRL_SIGNATURE_FAILURE:
    case X509_V_ERR_DIFFERENT_CRL_SCOPE:
    case X509_V_ERR_UNABLE_TO_GET_CRL:
        return tls_errc::revocations_unusable;
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
        return tls_errc::certificate_self_signed;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        return tls_errc::wrong_name;
    default:
        return tls_errc::certificate_untrusted;
    }
}

[[nodiscard]] tls_errc code_of_reason(int reason, bool is_established) noexcept {
    switch (reason) {
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
        return tls_errc::certificate_missing;
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_UNKNOWN_PROTOCOL:
    case SSL_R_VERSION_TOO_LOW:
    case SSL_R_INAPPROPRIATE_FALLBACK:
    case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
        return tls_errc::unsupported_version;
    case SSL_R_NO_SHARED_CIPHER:
    case SSL_R_NO_SHARED_GROUPS:
    case SSL_R_NO_SUITABLE_KEY_SHARE:
    case SSL_R_NO_SHARED_SIGNATURE_ALGORITHMS:
        return tls_errc::no_common_cipher;
    case SSL_R_NO_APPLICATION_PROTOCOL:
        return tls_errc::no_common_protocol;
    case SSL_R_DECRYPTION_FAILED_OR_BAD_RECORD_MAC:
        return tls_errc::corrupt_record;
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_HTTP_REQUEST:
    case SSL_R_HTTPS_PROXY_REQUEST:
    case SSL_R_PACKET_LENGTH_TOO_LONG:
    case SSL_R_ENCRYPTED_LENGTH_TOO_LONG:
    case SSL_R_BAD_RECORD_TYPE:
        return is_established ? tls_errc::corrupt_record : tls_errc::not_tls;
    default:
        return reason > SSL_AD_REASON_OFFSET ? tls_errc::refused_by_peer : tls_errc::protocol_violation;
    }
}

/// The certificate may be forged, so the result is short and printable.
[[nodiscard]] std::string host_names_of(const tls_certificate& found) {
    constexpr std::size_t bytes_max = 300;
    std::string text;
    for (const auto* const names : {&found.dns_names, &found.addresses}) {
        for (const std::string& each : *names) {
            text += (text.empty() ? "" : ", ") + each;
        }
    }
    std::ranges::replace_if(text, [](char each) { return each < ' ' || each > '~'; }, '?');
    return text.empty() ? "no DNS name and no address" : text.substr(0, bytes_max);
}

/// Returns the error of a peer's certificate that has failed the verification.
[[nodiscard]] std::system_error certificate_failure(long result, const X509& refused) {
    ERR_clear_error();
    const tls_errc code = code_of_verification(result);
    const tls_certificate found = describe(refused);
    const std::string cause = code == tls_errc::wrong_name ? "it has " + host_names_of(found)
                                                           : X509_verify_cert_error_string(result);
    // The peer chooses the subject. A long one would push the cause out of a log line.
    constexpr std::size_t subject_bytes_max = 256;
    const std::string subject =
        found.subject.substr(0, subject_bytes_max) + (found.subject.size() > subject_bytes_max ? "..." : "");
    return {code, fmt::format("the certificate \"{}\" ({})", subject, cause)};
}

/// Returns the error that this thread's queue describes, and empties the queue.
[[nodiscard]] std::system_error protocol_failure(bool is_established) {
    // The queue begins with the errors of the lower layers, such as a cipher.
    while (ERR_peek_error() != ERR_peek_last_error() && ERR_GET_LIB(ERR_peek_error()) != ERR_LIB_SSL) {
        ERR_get_error();
    }
    const unsigned long first = ERR_peek_error();
    const int reason =
        ERR_GET_LIB(first) == ERR_LIB_SSL && !ERR_COMMON_ERROR(first) ? ERR_GET_REASON(first) : 0;
    return {code_of_reason(reason, is_established), take_openssl_error()};
}

} // namespace

// --- The start.

tls_engine::tls_engine(std::shared_ptr<tls_setup> setup, output& out, wall_time now,
                       const std::optional<target>& server)
    : setup_(std::move(setup)), out_(out),
      began_(std::chrono::floor<std::chrono::seconds>(now).time_since_epoch().count()),
      ssl_(server ? setup_->make_client() : setup_->make_server()) {
    SSL* const ssl = ssl_.get();
    BIO* const both_ways = allocated(BIO_new(channel())).release();
    BIO_set_data(both_ways, this);
    BIO_set_init(both_ways, 1);
    SSL_set_bio(ssl, both_ways, both_ways);

    X509_VERIFY_PARAM_set_time(SSL_get0_param(ssl), began_);
    SSL_set_verify(ssl, server ? SSL_VERIFY_PEER : verification_mode(options().client_certificates),
                   &check_certificate);
    SSL_set_msg_callback(ssl, &check_message);
    SSL_CTX_sess_set_new_cb(SSL_get_SSL_CTX(ssl), &keep_session);
    SSL_CTX_set_session_ticket_cb(SSL_get_SSL_CTX(ssl), nullptr, &check_ticket, nullptr);
    if (server && server->checks_name) {
        set_server(*server);
    }
}

tls_engine::~tls_engine() {
    if (setup_->active_engine == this) {
        setup_->active_engine = nullptr;
    }
}

void tls_engine::set_server(const target& server) {
    SSL* const ssl = ssl_.get();
    X509_VERIFY_PARAM* const checks = SSL_get0_param(ssl);
    X509_VERIFY_PARAM_set_hostflags(checks, host_name_rules);
    std::string name = certified_form(server.name);
    // OpenSSL checks nothing if the name is empty, and accepts any subdomain if the name begins with a dot.
    const bool is_plain = !name.empty() && name.front() != '.' && !name.contains('\0');
    // An address must not be sent as a name (RFC 6066, section 3).
    const bool is_set =
        is_plain &&
        (X509_VERIFY_PARAM_set1_ip_asc(checks, name.c_str()) == 1 ||
         (!name.contains(':') && X509_VERIFY_PARAM_set1_host(checks, name.data(), name.size()) == 1 &&
          SSL_ctrl(ssl, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name, name.data()) == 1));
    ERR_clear_error();
    if (!is_set) {
        throw_error(errc::invalid_options, "expected a DNS name or an IP address, without brackets or a "
                                           "port, as the name of a TLS server, found \"" +
                                               server.name + "\"");
    }
    server_ = name + " " + server.address;
    const tls_setup::kept_session earlier = setup_->find_session(server_);
    if (earlier.session && began_ < earlier.verified_at + session_seconds && can_resume(*earlier.session)) {
        SSL_set_session(ssl, earlier.session.get());
        resumable_since_ = earlier.verified_at;
    }
}

bool tls_engine::can_resume(SSL_SESSION& session) const noexcept {
    // A resumed handshake verifies no certificate.
    const X509* const peer = SSL_SESSION_get0_peer(&session);
    return peer == nullptr || ASN1_TIME_cmp_time_t(X509_get0_notAfter(peer), began_) > 0;
}

// --- Callbacks.

const BIO_METHOD* tls_engine::channel() {
    static const owned<BIO_METHOD> method = [] {
        owned<BIO_METHOD> made = allocated(BIO_meth_new(BIO_TYPE_SOURCE_SINK, "phoenix"));
        BIO_meth_set_read_ex(made.get(), &pull);
        BIO_meth_set_write_ex(made.get(), &push);
        BIO_meth_set_ctrl(made.get(), &control_channel);
        return made;
    }();
    return method.get();
}

tls_engine& tls_engine::engine_of(const SSL* ssl) noexcept {
    return *static_cast<tls_engine*>(BIO_get_data(SSL_get_rbio(ssl)));
}

int tls_engine::pull(BIO* channel, char* out, std::size_t size, std::size_t* filled) noexcept {
    tls_engine& self = *static_cast<tls_engine*>(BIO_get_data(channel));
    std::span<const std::byte>& input = self.input_;
    // OpenSSL looks at the retry flags only if a call fails.
    if (self.has_unwanted_message_) {
        BIO_clear_retry_flags(channel);
        return 0;
    }
    *filled = std::min(size, input.size());
    if (input.empty()) {
        BIO_set_retry_read(channel);
        return 0;
    }
    std::memcpy(out, input.data(), *filled);
    input = input.subspan(*filled);
    return 1;
}

int tls_engine::push(BIO* channel, const char* bytes, std::size_t size, std::size_t* taken) noexcept {
    tls_engine& self = *static_cast<tls_engine*>(BIO_get_data(channel));
    try {
        self.out_.send(std::as_bytes(std::span(bytes, size)));
    } catch (...) {
        self.failure_ = std::current_exception();
        BIO_clear_retry_flags(channel);
        return 0;
    }
    *taken = size;
    return 1;
}

int tls_engine::check_certificate(int is_valid, X509_STORE_CTX* verification) noexcept {
    if (is_valid != 0) {
        return 1;
    }
    if (needs_no_list(*verification)) {
        X509_STORE_CTX_set_error(verification, X509_V_OK);
        return 1;
    }
    X509* const refused = X509_STORE_CTX_get_current_cert(verification);
    const auto* const ssl = static_cast<const SSL*>(
        X509_STORE_CTX_get_ex_data(verification, SSL_get_ex_data_X509_STORE_CTX_idx()));
    if (ssl != nullptr && refused != nullptr && X509_up_ref(refused) == 1) {
        engine_of(ssl).refused_.reset(refused);
    }
    return 0;
}

int tls_engine::keep_session(SSL* ssl, SSL_SESSION* session) noexcept {
    try {
        const tls_engine& self = engine_of(ssl);
        self.setup_->keep_session(self.server_, *session,
                                  SSL_session_reused(ssl) == 1 ? self.resumable_since_ : self.began_);
    } catch (const std::bad_alloc&) { // NOLINT(bugprone-empty-catch): the next handshake is a full one
    }
    // The session still belongs to OpenSSL.
    return 0;
}

SSL_TICKET_RETURN tls_engine::check_ticket(SSL* ssl, SSL_SESSION* session, const unsigned char* /*key_name*/,
                                           std::size_t /*key_name_size*/, SSL_TICKET_STATUS status,
                                           void* /*user*/) noexcept {
    const bool is_decrypted = status == SSL_TICKET_SUCCESS || status == SSL_TICKET_SUCCESS_RENEW;
    // A resumed session gets no new ticket, which would extend its life.
    return is_decrypted && engine_of(ssl).can_resume(*session) ? SSL_TICKET_RETURN_USE
                                                               : SSL_TICKET_RETURN_IGNORE_RENEW;
}

void tls_engine::check_message(int is_sent, int /*version*/, int content, const void* /*bytes*/,
                               std::size_t /*size*/, SSL* ssl, void* /*user*/) noexcept {
    if (is_sent != 0 || content != SSL3_RT_HANDSHAKE || !engine_of(ssl).is_established_) {
        return;
    }
    tls_engine& self = engine_of(ssl);
    // With TLS 1.2, such a message asks for a renegotiation.
    const bool is_allowed = SSL_version(ssl) >= TLS1_3_VERSION && self.message_credit_ >= records_per_message;
    self.message_credit_ -= is_allowed ? records_per_message : 0;
    self.has_unwanted_message_ = self.has_unwanted_message_ || !is_allowed;
}

// --- Input and output.

inline void tls_engine::become_active() noexcept {
    if (setup_->active_engine != this) {
        if (tls_engine* const previous = std::exchange(setup_->active_engine, this)) {
            previous->release_buffers();
        }
    }
}

void tls_engine::release_buffers() noexcept {
    // Before version 3.0.14, OpenSSL would also free a buffer that holds a part of a record.
    if (!has_unread_data_ && !has_partial_record()) {
        SSL_free_buffers(ssl_.get());
    }
}

bool tls_engine::shake_hands() {
    PHOENIX_ASSERT(!has_failed(), "a handshake ends with its first error");
    forget_earlier_errors();
    if (const int result = SSL_do_handshake(ssl_.get()); result != 1) {
        handle_error(result);
        if (!failure_ && (has_input_ended_ || has_peer_closed_)) {
            failure_ = std::make_exception_ptr(std::system_error(
                errc::end_of_stream, "expected the rest of the handshake; the peer may not speak TLS"));
        }
        return false;
    }
    // From now on, release_buffers() does that.
    SSL_clear_mode(ssl_.get(), SSL_MODE_RELEASE_BUFFERS);
    is_established_ = true;
    return true;
}

std::size_t tls_engine::read(std::span<std::byte> out) {
    std::size_t filled = 0;
    while (filled < out.size() && !has_peer_closed_ && !failure_ && (!input_.empty() || has_unread_data_)) {
        become_active();
        forget_earlier_errors();
        std::size_t count = 0;
        if (SSL_read_ex(ssl_.get(), out.data() + filled, out.size() - filled, &count) != 1) {
            handle_error(0);
        }
        filled += count;
        has_unread_data_ = filled == out.size() && SSL_pending(ssl_.get()) > 0;
        message_credit_ = std::min(message_credit_ + (count > 0 ? 1U : 0U), message_credit_max);
    }
    if (filled == 0 && has_input_ended_ && !failure_ && !options().requires_close_notify &&
        !has_partial_record()) {
        has_peer_closed_ = true;
    }
    return filled;
}

std::optional<failure> tls_engine::read_failure() const noexcept {
    if (failure_) {
        return failure(failure_);
    }
    if (has_input_ended_) {
        return failure(tls_errc::truncated,
                       has_partial_record() ? "a TLS record is only half written" : "read");
    }
    return std::nullopt;
}

bool tls_engine::has_partial_record() const noexcept {
    // In the state "RB", OpenSSL has consumed a header and waits for the body.
    return !has_unread_data_ &&
           (SSL_has_pending(ssl_.get()) == 1 || std::string_view(SSL_rstate_string(ssl_.get())) == "RB");
}

void tls_engine::write(std::span<const std::byte> data) {
    PHOENIX_ASSERT(!data.empty() && data.size() <= record_bytes_max, "the data fills at most one record",
                   data.size());
    throw_if_failed();
    become_active();
    SSL* const ssl = ssl_.get();
    if (++records_with_key_ > options().records_per_key && SSL_version(ssl) >= TLS1_3_VERSION &&
        SSL_key_update(ssl, SSL_KEY_UPDATE_NOT_REQUESTED) == 1) {
        records_with_key_ = 1;
    }
    std::size_t written = 0;
    if (SSL_write_ex(ssl, data.data(), data.size(), &written) != 1) {
        // The queue may hold errors of other code, since clearing it before each record would take time.
        ERR_clear_error();
        failure_ = explain_failure();
        throw_if_failed();
    }
}

void tls_engine::close() {
    if (is_established_ && !failure_ && (SSL_get_shutdown(ssl_.get()) & SSL_SENT_SHUTDOWN) == 0) {
        forget_earlier_errors();
        if (SSL_shutdown(ssl_.get()) < 0) {
            failure_ = explain_failure();
        }
    }
}

// --- Errors.

void tls_engine::handle_error(int result) {
    switch (SSL_get_error(ssl_.get(), result)) {
    case SSL_ERROR_WANT_READ:
        break;
    case SSL_ERROR_ZERO_RETURN:
        has_peer_closed_ = true;
        break;
    default:
        failure_ = explain_failure();
    }
}

std::exception_ptr tls_engine::explain_failure() {
    if (failure_) {
        ERR_clear_error();
        return failure_;
    }
    if (has_unwanted_message_) {
        ERR_clear_error();
        return std::make_exception_ptr(std::system_error(
            tls_errc::protocol_violation, "a renegotiation, or too many key updates or tickets"));
    }
    return std::make_exception_ptr(refused_
                                       ? certificate_failure(SSL_get_verify_result(ssl_.get()), *refused_)
                                       : protocol_failure(is_established_));
}

tls_session tls_engine::session() const {
    const SSL* const ssl = ssl_.get();
    tls_session made;
    made.version = SSL_version(ssl) >= TLS1_3_VERSION ? tls_version::v1_3 : tls_version::v1_2;
    made.cipher = SSL_CIPHER_standard_name(SSL_get_current_cipher(ssl));
    const unsigned char* protocol = nullptr;
    unsigned size = 0;
    SSL_get0_alpn_selected(ssl, &protocol, &size);
    made.protocol.assign(protocol, protocol + size);
    if (const char* const name = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name)) {
        made.server_name = name;
    }
    made.is_resumed = SSL_session_reused(ssl) == 1;
    if (const X509* const peer = SSL_get0_peer_certificate(ssl)) {
        made.peer = describe(*peer);
    }
    return made;
}

// --- After the handshake.

void tls_engine::verify_peer(const tls_setup& trusted, wall_time now) const {
    const SSL* const ssl = ssl_.get();
    verify(trusted, {SSL_get0_peer_certificate(ssl), SSL_get_peer_cert_chain(ssl)}, SSL_is_server(ssl) == 0,
           now);
}

void tls_engine::verify(const tls_setup& trusted, tls_setup::chain chain, bool is_server, wall_time now) {
    if (chain.certificate == nullptr) {
        throw_error(tls_errc::certificate_missing, "verifying a certificate");
    }
    const owned<X509_STORE_CTX> verification = allocated(X509_STORE_CTX_new());
    X509_STORE_CTX* const raw = verification.get();
    if (X509_STORE_CTX_init(raw, trusted.authorities(), chain.certificate, chain.intermediates) != 1 ||
        X509_STORE_CTX_set_default(raw, is_server ? "ssl_server" : "ssl_client") != 1) {
        throw std::bad_alloc();
    }
    X509_STORE_CTX_set_time(raw, 0, std::chrono::floor<std::chrono::seconds>(now).time_since_epoch().count());
    X509_STORE_CTX_set_verify_cb(raw, &check_certificate);
    if (X509_verify_cert(raw) != 1) {
        const X509* const refused = X509_STORE_CTX_get_current_cert(raw);
        throw certificate_failure(X509_STORE_CTX_get_error(raw),
                                  *(refused != nullptr ? refused : chain.certificate));
    }
}

void tls_engine::export_key(std::string_view label, std::span<std::byte> out) const {
    if (SSL_export_keying_material(ssl_.get(), reinterpret_cast<unsigned char*>(out.data()), out.size(),
                                   label.data(), label.size(), nullptr, 0, 0) != 1) {
        throw_error(errc::invalid_options, "exporting a key from TLS: " + take_openssl_error());
    }
}

} // namespace phoenix::net::detail
