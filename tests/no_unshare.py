"""Runs a command that cannot give its processes their own host names.

usage: python tests/no_unshare.py [--refuse unshare|sethostname] COMMAND [ARGUMENT...]

By default unshare(2) fails, as it does in an ordinary container. With ``--refuse sethostname``, a namespace can be
created but its host name cannot be set, as for an ordinary user on Ubuntu 24.04.

A seccomp filter refuses the system call for the command and all its descendants. That needs no privileges. Other
systems than Linux have no namespaces, so the command runs there unchanged. Only the standard library is imported.
"""

import argparse
import ctypes
import errno
import os
import platform
import signal
import struct
import sys

# For each machine: its AUDIT_ARCH_* value (linux/audit.h), and the numbers of the system calls (asm/unistd.h).
MACHINES = {
    "x86_64": (0xC000003E, {"unshare": 272, "sethostname": 170}),
    "aarch64": (0xC00000B7, {"unshare": 97, "sethostname": 161}),
}

# Instructions of classic BPF (linux/bpf_common.h).
LOAD_WORD = 0x20
JUMP_IF_EQUAL = 0x15
RETURN = 0x06

# Offsets in struct seccomp_data, and the results of a filter (linux/seccomp.h).
NUMBER_OFFSET = 0
ARCHITECTURE_OFFSET = 4
SECCOMP_RET_ERRNO = 0x00050000
SECCOMP_RET_ALLOW = 0x7FFF0000

PR_SET_SECCOMP = 22
PR_SET_NO_NEW_PRIVS = 38
SECCOMP_MODE_FILTER = 2


class FilterProgram(ctypes.Structure):
    """struct sock_fprog of linux/filter.h."""

    _fields_ = (("length", ctypes.c_ushort), ("instructions", ctypes.c_char_p))


def is_supported() -> bool:
    """Returns whether this script can run a command on this machine."""
    return sys.platform != "linux" or platform.machine() in MACHINES


def instruction(code: int, operand: int, *, skip_if_false: int = 0) -> bytes:
    return struct.pack("HBBI", code, 0, skip_if_false, operand)


def prctl(option: int, *arguments: int) -> None:
    # prctl is variadic and reads four unsigned longs. The kernel demands that the unused ones are zero.
    padded = [*arguments, 0, 0, 0][:4]
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.prctl(option, *map(ctypes.c_ulong, padded)) != 0:
        sys.exit(f"cannot install a seccomp filter: {os.strerror(ctypes.get_errno())}")


def refuse(system_call: str) -> None:
    """Makes the system call fail with EPERM in this process and its descendants."""
    architecture, numbers = MACHINES[platform.machine()]
    instructions = [
        instruction(LOAD_WORD, ARCHITECTURE_OFFSET),
        instruction(JUMP_IF_EQUAL, architecture, skip_if_false=3),
        instruction(LOAD_WORD, NUMBER_OFFSET),
        instruction(JUMP_IF_EQUAL, numbers[system_call], skip_if_false=1),
        instruction(RETURN, SECCOMP_RET_ERRNO | errno.EPERM),
        instruction(RETURN, SECCOMP_RET_ALLOW),
    ]
    program = FilterProgram(len(instructions), b"".join(instructions))

    prctl(PR_SET_NO_NEW_PRIVS, 1)
    prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.addressof(program))


def main() -> None:
    parser = argparse.ArgumentParser(
        description="Runs a command that cannot give its processes their own host names."
    )
    parser.add_argument("--refuse", choices=["unshare", "sethostname"], default="unshare")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()

    if not options.command:
        parser.error("give a command to run")
    if not is_supported():
        parser.error(
            f"the system calls of {platform.machine()} are not known; known: {', '.join(MACHINES)}"
        )

    if sys.platform == "linux":
        refuse(options.refuse)

    # Python ignores these signals, and the command would inherit that.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    signal.signal(signal.SIGXFSZ, signal.SIG_DFL)

    try:
        os.execvp(options.command[0], options.command)  # noqa: S606
    except OSError as error:
        sys.exit(f"cannot run {options.command[0]}: {error.strerror}")


if __name__ == "__main__":
    main()
