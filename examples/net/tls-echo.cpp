// An echo server behind TLS, for clients with a certificate: tls-echo FOLDER [ADDRESS]. To try it:
//
//   scripts/certs certs server=localhost client
//   tls-echo certs &
//   openssl s_client -quiet -connect localhost:7443 -CAfile certs/authority.crt -cert certs/client.crt -key certs/client.key
//
// After `scripts/certs certs --revoke client`, the running server refuses that client.
#include <phoenix/net/byte_stream.hpp>
#include <phoenix/net/tls/serve.hpp>
#include <phoenix/net/when_any.hpp>

#include <chrono>
#include <exception>
#include <iostream>
#include <string>

using namespace phoenix::net;
using namespace std::chrono_literals;

task<> echo(tls_stream peer) {
    co_await peer.write("hello, " + peer.session().peer->subject + "\n");
    co_await copy(peer, peer); // until the client has sent close_notify
    co_await peer.close();     // without this, the client would find the stream truncated
}

task<> server(std::string folder, endpoint address) {
    tls_files files;
    files.identities = {{folder + "/server.crt", folder + "/server.key"}};
    files.authorities = folder + "/authority.crt";
    files.revocations = folder + "/revoked.crl";
    const tls_credentials credentials = co_await read_credentials(files);
    tls_context context(credentials);

    loop& here = co_await this_loop();
    listener door(here, address);
    std::cout << "tls-echo on " << door.local_endpoint().to_string() << std::endl;
    co_await when_any(serve(door, context, echo), context.watch(files, 1s)); // serve() logs each refusal
}

int main(int argc, char** argv) try {
    if (argc < 2) {
        std::cerr << "usage: tls-echo FOLDER [ADDRESS]\n";
        return 2;
    }
    loop here;
    here.run(server(argv[1], endpoint::parse(argc > 2 ? argv[2] : "127.0.0.1:7443")));
} catch (const std::exception& error) {

    std::cerr << "tls-echo: " << error.what() << '\n';
    return 1;
}
