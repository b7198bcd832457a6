"""The store of a counter. See "Counters" in docs/reference/wire-encodings.md."""

from collections import namedtuple

# `dot` is that of the share which a floor or a sum refers to, and None in a share. The amounts are (plus, minus).
Entry = namedtuple("Entry", "kind dot age total floor")
ZERO = (0, 0)


def read_dot(reader):
    return reader.pair(), reader.varint()


def read_entry(reader):
    age, form = divmod(reader.varint(), 4)
    if form < 3:
        total = reader.varint(), reader.varint() if form else 0
        return Entry("share", None, age, total, reader.pair() if form == 2 else ZERO)
    dot, amounts = read_dot(reader), reader.pair()
    if age:
        return Entry("floor", dot, age - 1, ZERO, amounts)
    for _ in reader.each():
        read_dot(reader)  # Only a writer needs the dots that a sum has replaced.
    return Entry("sum", dot, 0, amounts, ZERO)


def read_counter(causal, path):
    """Returns the exact count, or None if all changes were reset."""
    entries = [entry._replace(dot=entry.dot or dot) for dot, entry in causal.dot_fun(path, read_entry).items()]

    def birth(entry):
        return entry.dot[0], entry.dot[1] - entry.age

    # The dots ascend, so this keeps the latest entry of each share.
    shares = {birth(entry): entry for entry in entries if entry.kind == "share"}
    counts = []
    for share in shares.values():
        sums = [entry.total[0] - entry.total[1] for entry in entries if entry.kind == "sum" and entry.dot == share.dot]
        floors = [entry.floor for entry in entries if entry.kind == "floor" and birth(entry) == birth(share)]
        floors.append(share.floor)
        plus, minus = (max(0, share.total[side] - max(floor[side] for floor in floors)) for side in (0, 1))
        if sums or plus or minus:
            counts.append(max(sums, default=plus - minus))
    return sum(counts) if counts else None
