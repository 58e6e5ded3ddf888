"""``serve`` is the proxy, and ``guard`` is the container's main process.

The rules must never outlive the proxy. ``serve`` removes them when its input ends or stays silent.
``guard`` removes them when ``serve`` was killed, or the pod is deleted.

Both import their modules late. So ``guard`` takes no CPU time from the start of ``serve``, and keeps
the container running while ``serve`` reports a module that the image lacks.
"""

from __future__ import annotations

import fcntl
import signal
import sys
from contextlib import suppress
from pathlib import Path

_STATE = Path("/run/k8sha/pods")
"""The UIDs of the pods that may have rules. ``serve`` holds a lock on the file."""


def serve(chain: str) -> None:
    import asyncio

    from pytest_k8sha.experiments.calls.agent import control

    asyncio.run(control.serve(chain, _STATE))


def guard(chain: str) -> None:
    """Waits for SIGTERM or for the death of `serve`, and then removes the rules that are left."""
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    with _STATE.open("a") as lock:
        while not signal.sigtimedwait([signal.SIGTERM], 0.2):
            # If the file lists pods and its lock is free, `serve` has died without cleaning up.
            with suppress(BlockingIOError):
                if _STATE.read_text():
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break

    for uid in set(_STATE.read_text().split()):
        from pytest_k8sha.experiments.calls.agent.network import Network

        with suppress(LookupError):
            Network(uid, chain).remove_rules()


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        serve(sys.argv[2])
    else:
        guard(sys.argv[2])
