"""The two counters: the folding counter of an object, and the resettable counter inside a map. See
docs/reference/wire-encodings.md."""

from collections import namedtuple

from .values import counted, varint

FOLDED = 2**63  # added to the incarnation of a folded share
SHARES, FLOORS = (0, b""), (1, b"")  # the last steps of the paths in a resettable counter

Share = namedtuple("Share", "replica birth plus minus")


def saturated(number):
    return max(-2**63, min(number, 2**63 - 1))


def read_folding_share(reader, lanes=2):
    """Returns the share's value, its content (empty unless it counts), its replica, and its totals and floors."""
    replica, flags = reader.pair(), reader.varint()
    reader.require(0 < flags < 8 << 2 * lanes, "the flags of a share")
    numbers = [reader.varint() if flags >> bit & 1 else 0 for bit in range(2 * lanes)]
    totals, floors = numbers[0::2], numbers[1::2]
    reader.require(all(floor <= total for floor, total in zip(floors, totals)), "floors of at most their totals")
    after_start = [reader.varint() if total and flags >> 2 * lanes & 1 else total for total in totals[:2]]
    plus, minus = (min(totals[lane] - floors[lane], after_start[lane]) for lane in (0, 1))
    content = *replica, plus, totals[0] if plus else 0, minus, totals[1] if minus else 0
    return plus - minus, b"".join(map(varint, content)) if plus or minus else b"", replica, numbers


def read_folding(reader):
    """Returns the value, and the content, which is empty if no share counts."""
    shares = [read_folding_share(reader) for _ in reader.each()]
    contents = [content for _, content, _, _ in shares if content]
    return saturated(sum(share[0] for share in shares)), counted(contents) if contents else b""


def read_share(reader):
    return Share(reader.pair(), reader.varint(), *reader.pair())


def applies_to(floor, share):
    return floor.replica == share.replica and floor.birth >= share.birth


def is_folded(share):
    return share.replica[1] >= FOLDED


def is_prepared(dot, share):
    return is_folded(share) and dot[1] == share.birth


class Resettable:
    """A decoded resettable counter. It follows crdt/src/resettable_counter.cpp."""

    def __init__(self, causal, path):
        self.shares = causal.dot_fun((*path, SHARES), read_share)
        self.floors = causal.dot_fun((*path, FLOORS), lambda reader: [read_share(reader) for _ in reader.each()])
        latest = {(dot[0], is_folded(share)): (dot, share) for dot, share in self.shares.items()}
        self.counting = [share for dot, share in latest.values() if not is_prepared(dot, share) and any(self.rest(share))]

    def value(self):
        """Returns None if all changes were reset."""
        return saturated(sum(plus - minus for plus, minus in map(self.rest, self.counting))) if self.counting else None

    def rest(self, share):
        """Returns the increments and the decrements of a share that no reset has seen."""
        plus, minus = share.plus, share.minus
        for floors in self.floors.values():
            if floor := next((floor for floor in floors if applies_to(floor, share)), None):
                floor = floor if floor.birth == share.birth else share
                plus, minus = min(plus, share.plus - floor.plus), min(minus, share.minus - floor.minus)
        return max(plus, 0), max(minus, 0)

    def garbage(self):
        """Returns the dots that the members drop once all have seen them. The content leaves them out."""
        if not any(is_prepared(*each) for each in self.shares.items()) and self.floors.keys() <= folds(self.shares):
            return set()
        kept = {}
        for dot, share in self.shares.items():
            is_needless = is_prepared(dot, share) and not any(is_former(each, share) for each in self.counting)
            follows_kept = any(other[0] == dot[0] and is_folded(kept[other]) == is_folded(share) for other in kept)
            if follows_kept or (any(self.rest(share)) and not is_needless):
                kept[dot] = share
        used = {dot for dot, floors in self.floors.items()
                if any(applies_to(floor, share) for floor in floors for share in kept.values())}
        return (self.shares.keys() | self.floors.keys()) - kept.keys() - used - folds(kept)


def folds(shares):
    """Returns the dots under which the complete folds among these shares have their floors."""
    return {(dot[0], dot[1] + 1) for dot, share in shares.items() if is_folded(share) and not is_prepared(dot, share)}


def is_former(share, folded):
    return share.replica[0] == folded.replica[0] and share.replica[1] % FOLDED < folded.replica[1] % FOLDED
