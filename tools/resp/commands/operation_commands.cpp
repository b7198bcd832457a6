#include <resp/commands/operation_commands.hpp>

#include <phoenix/replication/client.hpp>
#include <phoenix/replication/error.hpp>

#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace resp {

namespace {

/// Returns the request that has the effect of an operation.
struct operation_translator : redis_operations {
    using request = std::vector<std::string>;

    const std::string& key;

    request operator()(const set& operation) const { return {"set", key, operation.value}; }

    request operator()(const increment& operation) const {
        return {"incrby", key, std::to_string(operation.amount)};
    }

    request operator()(const add_member& operation) const { return {"sadd", key, operation.element}; }

    request operator()(const remove_member& operation) const { return {"srem", key, operation.element}; }

    request operator()(const set_field& field) const { return {"hset", key, field.name, field.argument}; }

    request operator()(const increment_field& field) const {
        return {"hincrby", key, field.name, std::to_string(field.argument)};
    }

    request operator()(const remove_field& field) const { return {"hdel", key, field.name}; }
};

[[nodiscard]] std::vector<std::string> translate_write(const phoenix::codec::client_write& write) {
    using phoenix::codec::client_action;
    switch (write.action) {
    case client_action::remove:
        return {"del", write.key};
    case client_action::expire:
        return {"pexpire", write.key, std::to_string((write.lifetime_us + 999) / 1000)};
    case client_action::persist:
        return {"persist", write.key};
    case client_action::apply:
        break;
    }
    return std::visit(operation_translator{{}, write.key},
                      crdt::decode<redis_value::operation>(write.operation));
}

} // namespace

void run_client_write(executor& run, const phoenix::codec::client_write& write) {
    const std::vector<std::string> words = translate_write(write);
    const std::vector<std::string_view> request(words.begin(), words.end());
    reply_writer reply;
    run.run_trusted(request, reply);
    if (const std::string& text = reply.bytes(); text.starts_with('-')) {
        const bool is_invalid = text.starts_with("-ERR") || text.starts_with("-WRONGTYPE");
        replication::throw_error(is_invalid ? replication::errc::invalid_request
                                            : replication::errc::unavailable,
                                 text.substr(1, text.find('\r') - 1));
    }
}

} // namespace resp
