"""Checks whether the history of a register is linearizable. It uses the search of G. Lowe, "Testing for
linearizability", 2017, like tests/replication/raft/linearizable.hpp."""

import math
from collections import namedtuple

from judge import expect

# A read has only `seen`, a write only `written`, and a swap both. A swap that has failed is a read. Written values are
# unique, and the register starts with "". `ended` is infinite if the operation may take effect at any time, or never.
Operation = namedtuple("Operation", "began ended seen written")


def without_unknown_outcomes(history):
    """Drops each write of unknown outcome whose value nobody saw. Any other must precede the operations that saw it."""
    unknown = {operation.written: operation for operation in history if operation.ended == math.inf}
    known = sorted((operation for operation in history if operation.ended < math.inf), key=lambda each: each.ended)
    for operation in list(known):
        while write := operation.seen is not None and unknown.pop(operation.seen, None):
            operation = write._replace(ended=max(write.began, operation.ended))
            known.append(operation)
    return known


def contradiction_in(history):
    """Returns None if the history is linearizable. Otherwise returns the pending operations at the farthest point that
    any order has reached."""
    history = sorted(without_unknown_outcomes(history), key=lambda each: each.began)
    # A state is the value, the number of operations that have begun, and those among them that have not taken effect.
    stack, tried, farthest = [("", 0, ())], set(), (0, ())
    while stack:
        value, begun, pending = stack.pop()
        first_end = min((history[index].ended for index in pending), default=math.inf)
        while begun < len(history) and history[begun].began <= first_end:
            first_end = min(first_end, history[begun].ended)
            begun, pending = begun + 1, (*pending, begun)
        if not pending:
            return None
        if (value, begun, pending) in tried:
            continue
        tried.add((value, begun, pending))
        farthest = max(farthest, (begun, pending))
        for index in pending:
            operation = history[index]
            if operation.seen in (None, value):
                stack.append((operation.written or value, begun, tuple(other for other in pending if other != index)))
    return [history[index] for index in farthest[1]]


def test_checker():
    first, lost = Operation(0, 1, None, "a"), Operation(2, math.inf, None, "b")
    for history in ([first, Operation(0, 2, "", None), Operation(3, 4, "a", "b"), Operation(5, 6, "b", None)],
                    [first, lost, Operation(3, 4, "a", None)],
                    [first, lost, Operation(3, 4, "a", None), Operation(3, math.inf, "b", "c"), Operation(5, 6, "c", None)],
                    [Operation(0, 9, None, "b"), first, Operation(2, 3, "a", None), Operation(4, 5, "b", None)]):
        expect(contradiction_in(history) is None, f"expected the checker to accept {history}")
    for history in ([first, Operation(2, 3, "", None)],
                    [first, Operation(2, 3, "b", None)],
                    [first, Operation(2, 4, "a", "b"), Operation(2, 4, "a", "c")],
                    [first, lost, Operation(1, 1.5, "b", None)],
                    [first, lost, Operation(3, 4, "b", None), Operation(5, 6, "a", None)],
                    [first, Operation(2, math.inf, "", "b"), Operation(3, 4, "b", None)]):
        expect(contradiction_in(history), f"expected the checker to refuse {history}")
