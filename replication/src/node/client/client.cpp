#include <phoenix/replication/client.hpp>

#include <phoenix/net/connect.hpp>
#include <phoenix/replication/unstable.hpp>

#include "base/options_check.hpp"
#include "node/client/client_impl.hpp"

namespace phoenix::replication {

void client_options::validate() const {
    constexpr options_check expect("client_options");
    expect(!members.empty(), "members", "at least one address");
    for (const std::string& address : members) {
        if (!net::endpoint::try_parse(address) && !net::is_service_name(address)) {
            static_cast<void>(net::host_and_port::parse(address));
        }
    }
    expect(repair_interval >= net::nanoseconds(0), "repair_interval", "0 or more");
    using limits = codec::client_subscribe;
    expect(keyspace.size() <= limits::keyspace_bytes_max, "keyspace", "at most 200 bytes long");
    expect(keys.size() <= (keyspace.empty() ? 0 : limits::keys_max), "keys",
           "at most 1,024 keys, and none without `keyspace`");
    expect(prefixes.size() <= (keyspace.empty() || keyspace == agent_fields ? 0 : limits::prefixes_max),
           "prefixes", "at most 16 prefixes, and none without `keyspace` or with `agent_fields`");
    detail::client_session_options(*this).validate("client_options");
    detail::handshake_of(*this, type_registry()).validate("client_options");
}

const object_store& unstable::objects(const client& reader) noexcept {
    return reader.objects();
}

client::client(net::loop& owner, type_registry types, const client_options& options) {
    options.validate();
    impl_ = std::make_unique<detail::client_impl>(owner, std::move(types), options);
}

client::~client() = default;

net::task<> client::run() {
    return impl_->run();
}

net::task<> client::caught_up() {
    return impl_->caught_up();
}

const object_store& client::objects() const noexcept {
    return impl_->copy().objects();
}

subscription client::on_any_change(change_callback callback) {
    return changes().subscribe(std::move(callback));
}

change_feed& client::changes() noexcept {
    return impl_->changes();
}

void client::expect_followed(const object_type& type, const std::string& key) const {
    impl_->expect_followed(type, key);
}

std::uint64_t client::cluster_time() const noexcept {
    return impl_->cluster_time();
}

void client::repair_now() noexcept {
    impl_->repair_now();
}

void client::replace_credentials(const net::tls_credentials& credentials) {
    impl_->replace_credentials(credentials);
}

client_status client::status() const {
    return impl_->status();
}

net::task<result<>> client::write(codec::client_write message, const call_options& options) {
    detail::expect_no_token(options, "writing as a client");
    return impl_->write(std::move(message), options);
}

} // namespace phoenix::replication
