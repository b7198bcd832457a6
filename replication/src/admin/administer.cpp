#include <phoenix/codec/detail/generated/rpc.hpp>
#include <phoenix/replication/detail/admin_commands.hpp>

#include <fmt/format.h>

namespace phoenix::replication::detail {

namespace {

net::task<> refuse_output(std::string_view /*piece*/) {
    throw_error(errc::protocol_violation, "expected a command without output");
}

} // namespace

net::task<admin_reply> administer(admin_client& client, admin_command command,
                                  admin_client::output_handler output) {
    if (!output) {
        output = refuse_output;
    }
    const codec::rpc_value request{crdt::encode(command)};
    const codec::rpc_body body = codec::encode(request, client.limits());
    const result<codec::rpc_body> answer = co_await client.call(admin_method, body, std::move(output));
    if (answer.error == errc::unknown_method) {
        throw_error(errc::unknown_method,
                    fmt::format("node {} does not answer phoenix-admin: its program must call "
                                "serve_administration() or run_daemon()",
                                client.node().node));
    }
    if (!answer) {
        co_return admin_reply{answer.outcome, answer.reason};
    }
    const auto reply = codec::decode<codec::rpc_value>(answer.value, client.limits());
    co_return crdt::decode<admin_reply>(reply.value, crdt::unknown_members::skip);
}

std::vector<raft_report> decode_raft_reports(std::string_view output) {
    return crdt::decode<std::vector<raft_report>>(std::as_bytes(std::span(output)),
                                                  crdt::unknown_members::skip);
}

} // namespace phoenix::replication::detail
