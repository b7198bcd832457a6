// The library's own copy of Asio, for loops that no io_context of the program hosts.
//
// Asio consists of inline functions, which the linker would merge with those of the program, whatever their versions.
// So this copy gets other namespaces. No other source of the libraries includes Asio.
#include <phoenix/net/detail/asio/reactor.hpp>

// A parent project may define these for all its sources. This copy needs epoll and threads, and links no library.
#undef ASIO_DYN_LINK
#undef ASIO_SEPARATE_COMPILATION
#undef ASIO_HAS_IO_URING
#undef ASIO_DISABLE_EPOLL
#undef ASIO_DISABLE_THREADS

// NOLINTBEGIN(readability-identifier-naming)
#define asio phoenix_asio
#define asio_context phoenix_asio_context
#define asio_detail_posix_thread_function phoenix_asio_detail_posix_thread_function
#define asio_execution_bulk_execute_fn phoenix_asio_execution_bulk_execute_fn
#define asio_execution_connect_fn phoenix_asio_execution_connect_fn
#define asio_execution_execute_fn phoenix_asio_execution_execute_fn
#define asio_execution_schedule_fn phoenix_asio_execution_schedule_fn
#define asio_execution_set_done_fn phoenix_asio_execution_set_done_fn
#define asio_execution_set_error_fn phoenix_asio_execution_set_error_fn
#define asio_execution_set_value_fn phoenix_asio_execution_set_value_fn
#define asio_execution_start_fn phoenix_asio_execution_start_fn
#define asio_execution_submit_fn phoenix_asio_execution_submit_fn
#define asio_handler_alloc_helpers phoenix_asio_handler_alloc_helpers
#define asio_handler_cont_helpers phoenix_asio_handler_cont_helpers
#define asio_handler_invoke_helpers phoenix_asio_handler_invoke_helpers
#define asio_prefer_fn phoenix_asio_prefer_fn
#define asio_query_fn phoenix_asio_query_fn
#define asio_require_fn phoenix_asio_require_fn
#define asio_require_concept_fn phoenix_asio_require_concept_fn
// NOLINTEND(readability-identifier-naming)
#include <phoenix/net/asio/asio_driver.hpp>
#undef asio

namespace phoenix::net::detail {

std::unique_ptr<driver> make_private_asio_driver() {
    // Only the loop's thread uses the sockets of this context, so they need no locks. post() stays thread-safe.
    return make_reactor_driver(
        std::make_unique<basic_reactor<phoenix_asio::io_context>>(nullptr, ASIO_CONCURRENCY_HINT_UNSAFE_IO));
}

} // namespace phoenix::net::detail
