#include <phoenix/net/sim/detail/describe_file_op.hpp>

#include <phoenix/net/sim/detail/sim_files.hpp>

#include <fmt/format.h>

#include <cstdint>

namespace phoenix::net::sim {

namespace {

std::string range(std::uint64_t offset, std::uint64_t bytes) {
    return fmt::format("{} bytes at {} of ", bytes, offset);
}

} // namespace

std::string describe(const file_op& operation) {
    const std::string path =
        operation.target != nullptr ? static_cast<const file_handle&>(*operation.target).path : "";
    switch (operation.kind) {
    case op_kind::open_file:
        return std::string("open ") + static_cast<const open_file_op&>(operation).path;
    case op_kind::read_at: {
        const auto& reading = static_cast<const read_at_op&>(operation);
        return "read " + range(reading.offset, reading.buffer.size()) + path;
    }
    case op_kind::write_at: {
        const auto& writing = static_cast<const write_at_op&>(operation);
        return "write " + range(writing.offset, writing.data.size()) + path;
    }
    case op_kind::sync_data:
        return "synchronize " + path;
    case op_kind::file_size:
        return "get the size of " + path;
    case op_kind::resize_file:
        return fmt::format("resize {} to {} bytes", path,
                           static_cast<const resize_file_op&>(operation).bytes);
    case op_kind::preallocate: {
        const auto& taking = static_cast<const preallocate_op&>(operation);
        return "preallocate " + range(taking.offset, taking.bytes) + path;
    }
    case op_kind::rename: {
        const auto& renaming = static_cast<const rename_op&>(operation);
        return fmt::format("rename {} to {}", renaming.from, renaming.to);
    }
    case op_kind::remove_file:
        return std::string("remove ") + static_cast<const path_op&>(operation).path;
    case op_kind::create_directory:
        return std::string("make directory ") + static_cast<const path_op&>(operation).path;
    case op_kind::sync_directory:
        return std::string("synchronize directory ") + static_cast<const path_op&>(operation).path;
    case op_kind::list_directory:
        return std::string("list ") + static_cast<const list_directory_op&>(operation).path;
    default:
        return "an unknown operation";
    }
}

} // namespace phoenix::net::sim
