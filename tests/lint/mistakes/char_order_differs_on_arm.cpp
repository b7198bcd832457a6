// char is signed on x86-64 and unsigned on Arm, so replicated data must not be ordered by it. Each mistake has its own
// type, since a compiler reports a type only once.
#include <phoenix/crdt/detail/max_map.hpp>
#include <phoenix/crdt/extreme_register.hpp>
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/crdt/operations.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/replication/raft/kv_store.hpp>

#include <map>
#include <set>

using namespace phoenix::crdt;
using phoenix::replication::raft::snapshot_map;

enum class grade : char {};
enum class colour : char {};

template <class Label>
struct tree {
    static constexpr bool is_memberwise = true;
    std::vector<tree> children;
    Label label;

    bool operator==(const tree&) const;
    std::strong_ordering operator<=>(const tree&) const;
};

template <std::size_t Size>
using id = std::array<char, Size>;

template <class T>
void send() {
    static_cast<void>(encode(T()));
}

void mistakes(byte_reader& in) {
    send<std::set<id<1>>>();                                          // says: use unsigned char
    static_cast<void>(read_value<std::set<id<2>>>(in));               // says: use unsigned char
    send<std::map<std::vector<char>, int>>();                         // says: use unsigned char
    send<std::set<std::pair<int, std::optional<char>>>>();            // says: use unsigned char
    send<std::set<std::tuple<std::variant<int, grade>>>>();           // says: use unsigned char
    send<std::set<std::map<int, char>>>();                            // says: use unsigned char
    send<std::set<tree<char>>>();                                     // says: use unsigned char
    send<max_register<id<3>>>();                                      // says: use unsigned char
    send<or_set<char>>();                                             // says: use unsigned char
    send<grow_set<grade>>();                                          // says: use unsigned char
    send<lww_map<colour, int>>();                                     // says: use unsigned char
    static_cast<void>(sizeof(operation_batch<id<4>, grow_set<int>>)); // says: use unsigned char
    static_cast<void>(sizeof(snapshot_map<id<5>, int>));              // says: use unsigned char
    static_cast<void>(sizeof(max_map<id<6>, 1>));                     // says: use unsigned char
}

void unportable_time() {
    send<std::chrono::steady_clock::time_point>(); // says: use system_clock
}

void portable_types() {
    send<std::set<std::tuple<std::string, signed char, std::array<unsigned char, 2>, std::byte>>>();
    send<std::set<tree<std::string>>>();
    send<std::map<int, id<7>>>();
    send<tree<id<8>>>();
}

// These types differ between the processors too, and have no encoding.
static_assert(!byte_value<wchar_t> && !byte_value<long double>);
