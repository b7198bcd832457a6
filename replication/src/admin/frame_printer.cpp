#include <phoenix/net/log.hpp>
#include <phoenix/replication/inspection.hpp>

#include "admin/frame_rows.hpp"
#include "admin/print_syntax.hpp"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <exception>
#include <memory>
#include <ostream>
#include <system_error>
#include <utility>

namespace phoenix::replication {

/// The output for one frame. In text, objects and inner frames get indented lines of their own.
class frame_printer::rendering {
public:
    /// `is_selected` is true inside an envelope that has passed the filter for kinds.
    rendering(frame_printer& printer, const codec::recording_note& note, const codec::received_frame& frame,
              std::string indent = "", bool is_selected = false)
        : printer_(printer), options_(printer.options_), syntax_{options_.is_json}, note_(note),
          kind_(frame.kind()), table_(codec::to_string(frame.kind())), payload_(frame.payload()),
          indent_(std::move(indent)),
          is_selected_(is_selected || options_.kinds.empty() || options_.kinds.contains(frame.kind())) {}

    /// For the body of a call.
    rendering(const rendering& call, std::string_view table, const codec::rpc_body& body)
        : printer_(call.printer_), options_(call.options_), syntax_(call.syntax_), note_(call.note_),
          table_(table), payload_(body), indent_(call.indent_ + "  "), is_selected_(call.is_selected_) {}

    /// Returns `head` and the frame, without a final line break; an empty text if the filters reject the frame.
    [[nodiscard]] std::string render(std::vector<std::string> head) {
        if (!is_selected_ && !codec::is_envelope(kind_)) {
            return {};
        }
        const std::string kind =
            table_.empty() ? std::to_string(static_cast<int>(kind_)) : std::string(table_);
        head.push_back(syntax_.word("kind", kind));
        head.push_back(syntax_.member("length", syntax_.number(payload_.size())));
        bool is_read = false;
        try {
            if (!table_.empty() && !codec::is_compressed(kind_)) {
                read_table();
                is_read = true;
            }
        } catch (const std::system_error& error) {
            head.push_back(syntax_.member("error", quoted(error.what())));
        }
        if (children_.empty() && !(is_selected_ && (options_.keys.empty() || has_key_))) {
            return {};
        }
        if (!is_read) {
            head.push_back(syntax_.member("payload", syntax_.hex(payload_)));
        }
        if (syntax_.is_json) {
            head.push_back(syntax_.member("fields", syntax_.object(members_)));
        } else {
            head.insert(head.end(), members_.begin(), members_.end());
        }
        return block(std::move(head), codec::is_envelope(kind_) ? "frames" : "objects", children_, indent_);
    }

private:
    [[nodiscard]] static std::string quoted(std::string_view text) {
        return detail::print_syntax::quoted(text);
    }

    [[nodiscard]] static std::string_view text_of(std::span<const std::byte> bytes) {
        return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
    }

    [[nodiscard]] std::string block(std::vector<std::string> head, std::string_view name,
                                    const std::vector<std::string>& children,
                                    const std::string& indent) const {
        if (syntax_.is_json) {
            if (!children.empty()) {
                head.push_back(syntax_.member(name, syntax_.list(children)));
            }
            return syntax_.object(head);
        }
        std::string text = syntax_.join(head);
        for (const std::string& child : children) {
            text.append("\n  ").append(indent).append(child);
        }
        return text;
    }

    [[nodiscard]] std::uint64_t number_of(std::string_view name) const {
        const codec::reflected_field* const field = detail::find_field(fields_, name);
        return field != nullptr ? field->number() : 0;
    }

    void read_table() {
        fields_ = codec::reflect(table_, payload_);
        const std::vector<detail::frame_row> rows = detail::take_rows(table_, fields_);
        for (const detail::frame_row& row : rows) {
            if (options_.keys.empty() || options_.keys.contains(text_of(row.key))) {
                children_.push_back(render_row(row, &row == &rows.back()));
            }
        }
        std::vector<std::string> columns;
        for (const codec::reflected_field& field : detail::reflected_fields(fields_)) {
            if (field.shape() != codec::reflected_field::form::bytes || is_withheld(field)) {
                continue;
            }
            std::vector<std::string> items;
            for (const std::span<const std::byte> item : detail::take_column(table_, fields_, field.name())) {
                items.push_back(syntax_.bytes(item));
            }
            if (!items.empty()) {
                columns.push_back(syntax_.member(field.name(), syntax_.list(items)));
            }
        }
        for (const codec::reflected_field& field : fields_) {
            has_key_ = has_key_ || (field.name() == "key" && options_.keys.contains(text_of(field.bytes())));
            if (codec::is_envelope(kind_) && indent_.empty() && field.name() == "frames") {
                read_inner_frames(field.bytes());
            } else if (codec::is_envelope(kind_) && field.name() == "body") {
                const codec::rpc_body body(field.bytes().begin(), field.bytes().end());
                add_child(rendering(*this, codec::body_table(kind_, fields_), body).render({}));
            } else {
                members_.push_back(syntax_.member(field.name(), is_withheld(field) ? quoted("withheld")
                                                                                   : syntax_.field(field)));
            }
        }
        members_.insert(members_.end(), columns.begin(), columns.end());
    }

    [[nodiscard]] bool is_withheld(const codec::reflected_field& field) const {
        return note_.is_redacted && codec::depends_on_secret(table_, field.name());
    }

    void add_child(std::string text) {
        if (!text.empty()) {
            children_.push_back(std::move(text));
        }
    }

    void read_inner_frames(std::span<const std::byte> bytes) {
        codec::frame_reader reader(codec::recording_limits);
        reader.feed(bytes, [this](const codec::received_frame& inner) {
            add_child(rendering(printer_, note_, inner, "  ", is_selected_).render({}));
        });
        if (reader.buffered() > 0) {
            codec::throw_error(codec::errc::malformed_message,
                               "frames: expected whole frames, found a part of one");
        }
    }

    [[nodiscard]] std::string render_row(const detail::frame_row& row, bool is_last) {
        const printable_types::decoder* const type = printer_.types_.find(row.type);
        const auto named = printer_.names_.find(row.type);
        std::vector<std::string> head{
            syntax_.is_json ? syntax_.member("key", syntax_.bytes(row.key)) : syntax_.bytes(row.key),
            syntax_.word("type", type != nullptr                  ? type->name
                                 : named != printer_.names_.end() ? named->second
                                                                  : std::to_string(row.type))};
        std::vector<std::string> facts;
        const std::optional<std::vector<std::byte>> value = assemble(row, is_last);
        if (!value) {
            head.push_back(syntax_.member("part_bytes", syntax_.number(row.value.size())));
        } else if (!value->empty()) {
            try {
                if (type != nullptr && row.is_operation && type->describe != nullptr) {
                    head.push_back(syntax_.word("operation", type->describe(*value)));
                } else if (type != nullptr && !row.is_operation && type->explain != nullptr) {
                    facts = render_facts(type->explain(*value));
                } else {
                    head.push_back(syntax_.member("bytes", syntax_.hex(*value)));
                }
            } catch (const std::exception& error) {
                head.push_back(syntax_.member("error", quoted(error.what())));
                head.push_back(syntax_.member("bytes", syntax_.hex(*value)));
            }
        }
        return block(std::move(head), "delta", facts, indent_ + "  ");
    }

    /// Returns the whole value of a row, or nothing while parts are missing. A part has either an `offset` and a
    /// `total`, or the number of bytes `remaining` after it.
    [[nodiscard]] std::optional<std::vector<std::byte>> assemble(const detail::frame_row& row, bool is_last) {
        const part_key key(note_.link, note_.is_sent, kind_, row.type, text_of(row.key), number_of("total"));
        std::vector<std::byte> value;
        if (auto earlier = printer_.parts_.extract(key)) {
            value = std::move(earlier.mapped());
            printer_.parts_bytes_ -= value.size();
        }
        const bool has_offsets = number_of("total") != 0;
        if (has_offsets && number_of("offset") == 0) {
            value.clear();
        } else if (has_offsets && number_of("offset") != value.size()) {
            return std::nullopt;
        }
        value.insert(value.end(), row.value.begin(), row.value.end());
        if (!is_last || (value.size() >= number_of("total") && number_of("remaining") == 0)) {
            return value;
        }
        if (printer_.parts_bytes_ + value.size() > options_.parts_bytes_max) {
            // Parts whose link has ended would otherwise stay forever.
            printer_.parts_.clear();
            printer_.parts_bytes_ = 0;
        }
        if (value.size() <= options_.parts_bytes_max) {
            printer_.parts_bytes_ += value.size();
            printer_.parts_[key] = std::move(value);
        }
        return std::nullopt;
    }

    [[nodiscard]] std::vector<std::string> render_facts(const crdt::explanation& facts) const {
        std::vector<std::string> lines;
        for (const crdt::explanation::entry& entry : facts.entries) {
            if (!syntax_.is_json) {
                std::string line = crdt::to_string(crdt::explanation{{entry}, {}});
                line.pop_back();
                lines.push_back(detail::without_controls(line));
                continue;
            }
            // crdt::to_json() writes dots as numbers, which a parser may round.
            std::vector<std::string> dots;
            for (const crdt::dot& dot : entry.dots) {
                dots.push_back(quoted(crdt::to_string(dot)));
            }
            lines.push_back(syntax_.object(
                {syntax_.word("where", entry.where), syntax_.word("outcome", crdt::to_string(entry.outcome)),
                 syntax_.word("value", entry.value), syntax_.word("why", entry.why),
                 syntax_.member("dots", syntax_.list(dots))}));
        }
        return lines;
    }

    frame_printer& printer_;
    const print_options& options_;
    const detail::print_syntax syntax_;
    const codec::recording_note& note_;
    /// 0 for the body of a call.
    const codec::frame_kind kind_ = {};
    const std::string_view table_;
    const std::span<const std::byte> payload_;
    /// Empty except inside an envelope.
    const std::string indent_;
    const bool is_selected_;
    /// True if the message has a `key` without a type, and the filter names it.
    bool has_key_ = false;
    detail::reflected_fields fields_;
    std::vector<std::string> members_;
    std::vector<std::string> children_;
};

frame_printer::frame_printer(printable_types types, print_options options)
    : types_(std::move(types)), options_(std::move(options)) {}

void frame_printer::add_names(const codec::recording_start& start) {
    names_.insert(start.types.begin(), start.types.end());
}

std::string frame_printer::print(const codec::received_frame& frame) {
    const codec::recording_note note;
    const std::string text = rendering(*this, note, frame).render({});
    return text.empty() ? text : text + '\n';
}

std::string frame_printer::print(const codec::recorded_frame& recorded) {
    const codec::recording_note& note = recorded.note;
    const detail::print_syntax syntax{options_.is_json};
    constexpr std::uint64_t wall_us_max = net::nanoseconds::max().count() / 1000;
    const std::chrono::microseconds time(static_cast<std::int64_t>(std::min(note.wall_us, wall_us_max)));
    std::vector<std::string> head{syntax.word("time", net::to_rfc3339(net::wall_time(time)))};
    if (note.dropped > 0) {
        head.push_back(syntax.member("dropped", syntax.number(note.dropped)));
        return (syntax.is_json ? syntax.object(head) : syntax.join(head)) + '\n';
    }
    if ((!options_.peers.empty() && !options_.peers.contains(node_id(note.peer))) ||
        (!options_.links.empty() && !options_.links.contains(note.link)) ||
        options_.is_sent.value_or(note.is_sent) != note.is_sent) {
        return {};
    }
    head.push_back(syntax.member("link", syntax.number(note.link)));
    head.push_back(syntax.member("peer", syntax.number(note.peer)));
    if (!note.address.empty()) {
        head.push_back(syntax.word("address", note.address));
    }
    head.push_back(syntax.word("direction", note.is_sent ? "sent" : "received"));
    const std::string text = rendering(*this, note, recorded.content).render(std::move(head));
    return text.empty() ? text : text + '\n';
}

bool frame_printer::print_file(const std::string& path, std::ostream& out) {
    const auto close = [](std::FILE* opened) {
        static_cast<void>(std::fclose(opened));
    };
    const std::unique_ptr<std::FILE, decltype(close)> file(std::fopen(path.c_str(), "rb"), close);
    if (file == nullptr) {
        throw std::system_error(errno, std::generic_category());
    }
    codec::recording_reader reader;
    std::vector<std::byte> buffer(64UL * 1024);
    bool has_names = false;
    while (const std::size_t count = std::fread(buffer.data(), 1, buffer.size(), file.get())) {
        std::span<const std::byte> data(buffer.data(), count);
        while (const std::optional<codec::recorded_frame> each = reader.next(data)) {
            if (!std::exchange(has_names, true)) {
                add_names(reader.start().value());
            }
            out << print(*each);
        }
    }
    if (std::ferror(file.get()) != 0) {
        throw std::system_error(errno, std::generic_category());
    }
    return !reader.is_torn();
}

} // namespace phoenix::replication
