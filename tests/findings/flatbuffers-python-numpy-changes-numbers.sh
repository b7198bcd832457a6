#!/usr/bin/env bash
# With the Python code of flatc 2.0.8 (Debian 12), a program computes other results once NumPy is installed.
#
# Expected: the object API (--gen-object-api) unpacks a [ulong] into a list of int, as its annotation `List[int]` says.
# In fact, it returns a NumPy array whenever NumPy can be imported, although the program never asks for NumPy. With
# NumPy 1, an element plus an int is a float, which silently loses the low bits of a hash or an id. Setting `np = None`
# in the generated module avoids this.
#
# Seen:   without NumPy: list, id + 1 = 1152921504606846978
#         with NumPy: ndarray, id + 1 = 1152921504606846976
#
# Needs Debian 12 with apt-get, dpkg-deb and python3. Installs into a temporary folder, and removes it.
# Exits with 0 if the generated code still behaves like this.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

# unpack FOLDER PACKAGE...
unpack() {
    apt-get -qq -o APT::Sandbox::User=root download "${@:2}" >/dev/null
    for package in *.deb; do
        dpkg-deb --extract "$package" "$1"
        rm "$package"
    done
}
unpack base {flatbuffers-compiler,libflatbuffers2,python3-flatbuffers}=2.0.8+dfsg1-2
unpack extra python3-numpy=1:1.24.2-1+deb12u1 {libblas3,liblapack3}=3.11.0-2 {libgfortran5,libquadmath0}=12.2.0-14+deb12u1
LD_LIBRARY_PATH=$(printf '%s:' "$folder"/*/usr/lib/*-linux-gnu{,/blas,/lapack})
export LD_LIBRARY_PATH

echo 'table Message { ids: [ulong]; }' >message.fbs
base/usr/bin/flatc --python --gen-object-api message.fbs
cat >program.py <<'END_OF_PROGRAM'
import flatbuffers
from Message import Message, MessageT

sent = MessageT()
sent.ids = [2**60 + 1]
builder = flatbuffers.Builder()
builder.Finish(sent.Pack(builder))
ids = MessageT.InitFromObj(Message.GetRootAs(builder.Output())).ids
print(f"{type(ids).__name__}, id + 1 = {int(ids[0] + 1)}")
END_OF_PROGRAM

# -S hides the packages of the system.
modules=usr/lib/python3/dist-packages
without=$(PYTHONPATH=base/$modules /usr/bin/python3 -S program.py)
with=$(PYTHONPATH=base/$modules:extra/$modules /usr/bin/python3 -S program.py)
echo "without NumPy: $without"
echo "with NumPy: $with"
[ "$without" = "list, id + 1 = 1152921504606846978" ] && [ "$with" = "ndarray, id + 1 = 1152921504606846976" ]
