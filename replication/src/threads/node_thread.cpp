#include <phoenix/replication/node_thread.hpp>

#include <phoenix/replication/raft/kv.hpp>

#include "base/options_check.hpp"
#include "threads/thread_host.hpp"

namespace phoenix::replication {

void thread_options::validate() const {
    constexpr options_check expect("thread_options");
    expect(queue_capacity >= 2 && queue_capacity <= 1U << 24U, "queue_capacity", "2 to 16,777,216");
    expect(increment_interval > net::nanoseconds(0), "increment_interval", "more than zero");
    expect(view_backlog_max > 0, "view_backlog_max", "more than zero");
    expect(stop_grace >= net::nanoseconds(0), "stop_grace", "no less than zero");
}

node_thread::node_thread(const node_options& options, thread_options thread)
    : node_thread(type_registry().with_opened_types(), options, std::move(thread)) {}

node_thread::node_thread(type_registry types, const node_options& options, thread_options thread)
    : node_thread(std::move(thread), options, [&](net::loop& loop, const node_options& complete) {
          return std::make_unique<node>(loop, std::move(types), complete);
      }) {}

node_thread::node_thread(thread_options thread, const node_options& options, const node_factory& make_node)
    : host_((thread.validate(), std::make_shared<detail::thread_host>(std::move(thread)))) {
    host_->start([&](net::loop& loop) {
        return make_node(loop, options.is_guest ? loop.run(borrow_identity(options)) : options);
    });
}

// Callbacks may use this object until the thread has ended.
node_thread::~node_thread() {
    host_->join();
}

void node_thread::wait_until_caught_up() {
    host_->wait_until_caught_up();
}

void node_thread::stop() {
    host_->stop();
}

bool node_thread::is_own_thread() const noexcept {
    return host_->is_own_thread();
}

void node_thread::request_stop() noexcept {
    host_->request_stop();
}

subscription node_thread::subscribe(const std::function<subscription(node&)>& start) {
    return host_->subscribe(start);
}

result<> node_thread::flush(const call_options& options) {
    return host_->flush(detail::only_timeout(options, "flushing"));
}

basic_view<pinned<std::string>> node_thread::view_of(const raft::kv& store, std::string key,
                                                     const call_options& options) {
    return basic_view<pinned<std::string>>(open_kv_view(store, std::move(key), false, options));
}

table_view<std::string> node_thread::view_of_prefix(const raft::kv& store, std::string prefix,
                                                    const call_options& options) {
    return table_view<std::string>(open_kv_view(store, std::move(prefix), true, options));
}

std::shared_ptr<const detail::view_state> node_thread::open_kv_view(const raft::kv& store, std::string key,
                                                                    bool is_prefix,
                                                                    const call_options& options) {
    expect_other_thread("opening a view");
    const call_options local(consistency_level::local, detail::only_timeout(options, "opening a view"));
    // The subscription would wait without a limit.
    call([&](node&) { return store.read(key, local); }).get().throw_if_failed();
    return open_view([store, key = std::move(key), is_prefix](node&, change_feed&, detail::view_sink& sink) {
        const auto show = [&sink](std::span<const raft::kv::event> events) {
            detail::put_values<std::string>(sink, [events](auto put) {
                for (const raft::kv::event& each : events) {
                    const bool is_gone =
                        each.kind == change_kind::removed || each.kind == change_kind::expired;
                    put(each.key, is_gone ? std::nullopt : std::optional(each.value));
                }
            });
        };
        const auto complete = [&sink] {
            sink.complete();
        };
        using text = detail::plain_state<std::string>;
        if (is_prefix) {
            sink.begin(std::make_unique<detail::prefix_copy<text>>());
            return store.on_change_prefix(key, show, complete);
        }
        sink.begin(std::make_unique<detail::object_copy<text>>(text()));
        return store.on_change(key, show, complete);
    });
}

void node_thread::expect_other_thread(std::string_view action) const {
    host_->expect_other_thread(action);
}

void node_thread::submit(std::unique_ptr<detail::call_job> call, std::stop_token stop) {
    call->stop = std::move(stop);
    static_cast<void>(host_->submit(std::move(call)));
}

result<> node_thread::submit_background(std::unique_ptr<detail::call_job> call) {
    call->is_background = true;
    return host_->submit(std::move(call));
}

result<> node_thread::submit(std::unique_ptr<detail::write_job> write) {
    return host_->submit(std::move(write));
}

result<> node_thread::submit(std::string_view key, const detail::increment& added) {
    return host_->submit(key, added);
}

std::shared_ptr<const detail::view_state> node_thread::open_view(detail::view_source source) {
    return host_->open_view(std::move(source));
}

} // namespace phoenix::replication
