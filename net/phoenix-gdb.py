"""The gdb command `phoenix-tasks`, which prints loop::dump_tasks() for each loop of a process or a core file.

    gdb -batch -x phoenix-gdb.py -ex phoenix-tasks -p PID
    gdb -batch -x phoenix-gdb.py -ex phoenix-tasks PROGRAM CORE

It only reads memory, and needs the program's symbol table, but no debug information. The layouts and the format are
those of net/src/strand_list.cpp.
"""

import struct
from collections import Counter, namedtuple

import gdb

Strand = namedtuple("Strand", "loop waiting_for innermost parent next link awaits_foreign")
Coroutine = namedtuple("Coroutine", "caller function file awaited line")


def read(address, layout):
    return struct.unpack(layout, gdb.selected_inferior().read_memory(address, struct.calcsize(layout)))


def string_at(address):
    return gdb.Value(address).cast(gdb.lookup_type("char").pointer()).string()


def type_in(signature):
    return signature.partition("= ")[2][:-1].replace("phoenix::net::detail::", "").replace("phoenix::net::", "")


def coroutines_of(strand, strands):
    """Yields the coroutines of a strand and of its parents, innermost first."""
    while strand:
        address = strand.innermost
        while address:
            coroutine = Coroutine(*read(address, "4Pi"))
            yield coroutine
            address = coroutine.caller
        strand = strands.get(strand.parent)


def describe(strand, strands):
    waits = strand.waiting_for or strand.awaits_foreign
    stack = list(coroutines_of(strand, strands))
    text = f"awaiting {type_in(string_at(stack[0].awaited))}\n" if waits else "running\n"
    for depth, coroutine in enumerate(stack):
        line = f":{coroutine.line}" if waits or depth else ""
        text += f"    {string_at(coroutine.function)} at {string_at(coroutine.file)}{line}\n"
    return text


def dump(strand_list):
    unfinished = {}
    address, = read(strand_list, "P")
    while address:
        strand = Strand(*read(address, "6P?"))
        if strand.innermost:
            unfinished[address] = strand
        address = strand.next
    parents = {strand.parent for strand in unfinished.values()}
    counts = Counter(describe(strand, unfinished) for address, strand in unfinished.items() if address not in parents)
    groups = sorted(counts.items(), key=lambda group: (-group[1], group[0]))
    return "".join(f"{count} {'task' if count == 1 else 'tasks'} {stack}" for stack, count in groups)


class PhoenixTasks(gdb.Command):
    """Print the tasks of each Phoenix loop, and what they await."""

    def invoke(self, argument, from_tty):
        try:
            slots = int(gdb.parse_and_eval("(unsigned long) &phoenix_strand_lists"))
        except gdb.error as error:
            raise gdb.GdbError(f"expected a program that uses Phoenix and is not stripped: {error}")
        for number, strand_list in enumerate(filter(None, read(slots, "1024P")), 1):
            gdb.write(f"Loop {number}:\n{dump(strand_list)}")


PhoenixTasks("phoenix-tasks", gdb.COMMAND_STACK)
