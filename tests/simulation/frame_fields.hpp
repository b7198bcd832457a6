// The numbers in a frame, found by means of the schemas in codec/schema. New kinds and fields need no change here.
//
//   frame_fields fields("ack", frame.payload());
//   const frame_fields::number& chosen = fields.all().at("ack.has.number").front();
//   fields.set(chosen, fields.get(chosen) + 1);
//   send(frame::of(frame.kind(), frame.on(), fields.encode()));
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

namespace phoenix::simulation {

class frame_fields {
public:
    struct number {
        std::size_t column = 0;
        /// The position in a vector; 0 for a scalar.
        std::size_t row = 0;
        /// The position in the row, and the size, in bytes.
        std::size_t offset = 0;
        std::size_t width = 0;
    };

    /// `payload` must be well-formed. `kind` names a frame or the body of a call. A kind without a table has one
    /// vector, `bytes`. Throws std::exception if the schemas cannot be read.
    frame_fields(const std::string& kind, std::span<const std::byte> payload);

    /// The numbers of each field, by "kind.field" or "kind.field.member". An empty vector has a row of zeros, which
    /// is encoded only after set().
    [[nodiscard]] const std::map<std::string, std::vector<number>>& all() const noexcept { return numbers_; }

    [[nodiscard]] std::uint64_t get(const number& which) const;

    [[nodiscard]] std::uint64_t get(const std::string& name, std::size_t row = 0) const {
        return get(numbers_.at(name).at(row));
    }

    /// Cuts the value to the width of the number.
    void set(const number& which, std::uint64_t value);

    [[nodiscard]] std::vector<std::byte> encode() const;

private:
    struct column {
        bool is_vector = false;
        std::size_t row_bytes = 0;
        std::vector<std::byte> bytes = {};
    };

    void add_column(const std::string& name, const std::string& type, bool is_vector,
                    std::span<const std::byte> rest, std::size_t rows);

    std::uint64_t identifier_ = 0;
    bool is_table_ = false;
    std::vector<column> columns_;
    std::map<std::string, std::vector<number>> numbers_;
};

} // namespace phoenix::simulation
