#include <resp/commands/access_control.hpp>

#include <resp/protocol/command_error.hpp>

#include <new>

#include <openssl/crypto.h>
#include <openssl/sha.h>

namespace resp {

access_control::password_hash access_control::hash_of(std::string_view password) {
    static_assert(sizeof(password_hash) == SHA256_DIGEST_LENGTH);
    password_hash hash{};
    if (SHA256(reinterpret_cast<const unsigned char*>(password.data()), password.size(), hash.data()) ==
        nullptr) {
        throw std::bad_alloc();
    }
    return hash;
}

void access_control::configure(const access_options& options) {
    hashes_.clear();
    for (const std::string& each : options.passwords) {
        hashes_.push_back(hash_of(each));
    }
    is_protected_ = options.is_protected;
    settings_ = options.settings;
}

std::vector<std::pair<std::string, std::string>> access_control::settings() const {
    std::vector<std::pair<std::string, std::string>> all = settings_;
    all.emplace_back("protected-mode", is_protected_ ? "yes" : "no");
    all.emplace_back("requirepass", has_password() ? "(redacted)" : "");
    return all;
}

void access_control::greet(client_login& login) const noexcept {
    login.is_authenticated = !has_password();
    login.has_changed = true;
}

void access_control::authenticate(client_login& login, std::string_view name, std::string_view password,
                                  phoenix::net::nanoseconds now) {
    const password_hash given = hash_of(password);
    bool is_right = !has_password();
    for (const password_hash& each : hashes_) {
        is_right |= CRYPTO_memcmp(each.data(), given.data(), given.size()) == 0;
    }
    if (!is_right || name != default_user_name) {
        throttle_.count_failure(login.source, now);
        ++failed_logins_;
        refuse("WRONGPASS invalid username-password pair or user is disabled.");
    }
    login.is_authenticated = true;
    login.has_changed = true;
}

} // namespace resp
