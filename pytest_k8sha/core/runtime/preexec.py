"""What a child process does on Linux between fork and exec: it takes a host name, and ties its life to its parent."""

from __future__ import annotations

import ctypes
import os
import signal
import sys
from collections.abc import Callable

_PR_SET_PDEATHSIG = 1
_CLONE_NEWUTS = 0x04000000
_CLONE_NEWUSER = 0x10000000


def function(*, die_with_parent: bool, hostname: str | None) -> Callable[[], None] | None:
    """The function that the child process runs between fork and exec. ``die_with_parent`` is only for the leader of a
    session: once any other program is dead, the watchdog cannot find its children.

    The function raises an error if the child did not get ``hostname``."""
    if not sys.platform.startswith("linux") or not (die_with_parent or hostname):
        return None

    # Load libc before the fork: nothing may be imported after it.
    libc = ctypes.CDLL(None, use_errno=True)
    name = hostname.encode() if hostname else b""

    def preexec() -> None:
        if name:
            # Root can create a UTS namespace. Other users also need a user namespace, which containers refuse.
            if (
                libc.unshare(_CLONE_NEWUTS) != 0
                and libc.unshare(_CLONE_NEWUSER | _CLONE_NEWUTS) != 0
            ):
                raise OSError("the system refuses a UTS namespace")

            # Ubuntu 24.04 allows the namespaces, but refuses this call in them.
            libc.sethostname(name, len(name))
            if os.uname().nodename != hostname:
                raise OSError("the system refuses the host name")

        if die_with_parent:  # last, since a change of credentials resets it
            libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)

    return preexec
