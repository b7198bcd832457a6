// The commands on keys, strings, hashes and sets whose work follows from the size of their request.
#pragma once

#include <resp/commands/command.hpp>
#include <resp/commands/command_options.hpp>

namespace resp {

/// Also runs ECHO.
void run_ping(call& c);
void run_time(call& c);

// --- Keys.

void run_type(call& c);
/// Also runs TOUCH.
void run_exists(call& c);
void run_del(call& c);
/// Refuses DELEX, which only consensus keys have.
void run_delex(call& c);

// --- Deadlines.

void answer_expire(call& c, time_unit unit);
void run_persist(call& c);
/// With an absolute unit, runs EXPIRETIME or PEXPIRETIME.
void answer_ttl(call& c, time_unit unit);

// --- Strings.

void run_get(call& c);
void run_set(call& c);
void answer_setex(call& c, time_unit unit);
void run_setnx(call& c);
void run_getset(call& c);
void run_getdel(call& c);
void run_getex(call& c);
void run_mset(call& c);
/// Never pauses, since another client could then create one of the keys.
void run_msetnx(call& c);
void run_mget(call& c);
void run_append(call& c);
void run_strlen(call& c);
/// Also runs INCRBY.
void run_incr(call& c);
/// Also runs DECRBY.
void run_decr(call& c);

// --- Hashes.

void run_hset(call& c);
void run_hmset(call& c);
void run_hsetnx(call& c);
void run_hexists(call& c);
void run_hstrlen(call& c);
void run_hget(call& c);
void run_hmget(call& c);
void run_hdel(call& c);
void run_hlen(call& c);
void run_hincrby(call& c);

// --- Sets.

void run_sadd(call& c);
void run_srem(call& c);
void run_smove(call& c);
void run_sismember(call& c);
void run_smismember(call& c);
void run_scard(call& c);

/// Turns answer_expire(), answer_ttl() or answer_setex() into a handler.
template <void (*Answer)(call&, time_unit), const time_unit& Unit>
void run_with_unit(call& c) {
    Answer(c, Unit);
}

} // namespace resp
