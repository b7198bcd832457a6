"""Checks that a file which opens and changes a type lacks the code that `compiled_type` leaves to another file.

  compiled_once.py COMPILER NM
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

import tree

SOURCE = """
#include <phoenix/replication/node.hpp>
using namespace phoenix::replication;
extern template class phoenix::replication::compiled_type<map<int, int>>;
void use(node& node, type_registry& types) {
    types.add<map<int, int>>("prices", 2);
    node.open<map<int, int>>("prices").update([](auto prices) { prices.put(1, 2); });
    node.open<counter>("hits").update([](auto hits) { hits.increment(); });
    node.open<set<std::string>>("guests").update([](auto guests) { guests.add("ann"); });
    node.open<value<std::string>>("motto").expire_after(std::chrono::hours(1));
    node.open<map<std::string, std::string>>("settings").remove();
    node.open<value<bool>>("compiled here").update([](auto flag) { flag.set(true); });
}
"""
# These stand for the table of a type's operations, for its join, and for its decoding.
PARTS = (r"vtable for [\w:]+typed_object<.*", r"[\w:]+causal<.*>::join_any\(", r"[\w:]+causal<.*>::read\(")


def main():
    compiler, nm = sys.argv[1:]
    with tempfile.TemporaryDirectory() as folder:
        compiled = Path(folder, "use.o")
        subprocess.run([compiler, "-std=c++23", *tree.include_flags(), "-xc++", "-c", "-", "-o", compiled],
                       input=SOURCE, text=True, check=True)
        symbols = subprocess.check_output([nm, "--demangle", "--defined-only", compiled], text=True)
    for part in PARTS:
        found = re.findall(rf"^\w+ \w ({part}).*", symbols, re.MULTILINE)
        if not found or any("value<bool>" not in each for each in found):
            sys.exit(f"expected {part} only for value<bool>, found: {found}")


if __name__ == "__main__":
    main()
