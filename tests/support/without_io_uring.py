#!/usr/bin/env python3
"""Runs a command with a seccomp filter that refuses io_uring, as Docker's default profile does.

  without_io_uring.py [--enosys] COMMAND...

io_uring_setup fails with EPERM in the command and in all its children. With --enosys, it fails as on a kernel that has
no io_uring. The exit status is that of the command, or 77 (skipped) if no filter can be installed.
"""

import ctypes
import errno
import os
import signal
import struct
import sys

SKIPPED = 77
IO_URING_SETUP = 425 # on x86-64 and aarch64
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2
LOAD_WORD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
SECCOMP_RET_ERRNO, SECCOMP_RET_ALLOW = 0x0005_0000, 0x7FFF_0000


def prctl(option, first, second=0):
    if ctypes.CDLL(None, use_errno=True).prctl(option, *map(ctypes.c_ulong, (first, second, 0, 0))) != 0:
        print(f"skipped: no seccomp filter can be installed: {os.strerror(ctypes.get_errno())}")
        sys.exit(SKIPPED)


def refuse_io_uring(error):
    rules = ((LOAD_WORD, 0, 0, 0), # the number of the system call
             (JUMP_IF_EQUAL, 0, 1, IO_URING_SETUP),
             (RETURN, 0, 0, SECCOMP_RET_ERRNO | error),
             (RETURN, 0, 0, SECCOMP_RET_ALLOW))
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
    program = ctypes.create_string_buffer(struct.pack("HP", len(rules), ctypes.addressof(code)))
    prctl(PR_SET_NO_NEW_PRIVS, 1)
    prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.addressof(program))


def main():
    error, command = (errno.ENOSYS, sys.argv[2:]) if sys.argv[1:2] == ["--enosys"] else (errno.EPERM, sys.argv[1:])
    if not command or command[0].startswith("-"):
        sys.exit(__doc__)
    refuse_io_uring(error)
    # Python ignores these signals, and the command would inherit that.
    for each in signal.SIGPIPE, signal.SIGXFSZ:
        signal.signal(each, signal.SIG_DFL)
    os.execvp(command[0], command)


if __name__ == "__main__":
    main()
