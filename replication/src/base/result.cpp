#include <phoenix/replication/result.hpp>

#include <system_error>
#include <utility>

namespace phoenix::replication {

void result<void>::throw_failure() const {
    if (outcome != outcome::rejected && error != error_kind::outcome_unknown) {
        throw std::system_error(errc::interrupted, reason + ": " + error.message());
    }
    throw std::system_error(error, reason);
}

// Not inline, since g++ -O0 would emit it in every source (tests/findings/gcc-emits-unused-inline-coroutines.sh).
net::task<> or_throw(net::task<result<>> operation) {
    const result<> status = co_await std::move(operation);
    status.throw_if_failed();
}

} // namespace phoenix::replication
