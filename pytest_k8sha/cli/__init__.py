"""The command ``k8sha``. Importing this package is cheap; each command imports what it needs when it runs.

Start with `app`, which maps each command to its module. The packages group the commands by task.
"""

from __future__ import annotations

import gc
import signal


def main() -> None:
    """The entry point of the command. Ends the process with the exit code of `pytest_k8sha.cli.app`."""
    # Imports and parsed documents create many objects, and hardly any cycles.
    gc.set_threshold(150_000)
    # A process inherits an ignored SIGCHLD from its caller, and then loses the exit codes of its children.
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)

    from pytest_k8sha.cli.app import app

    try:
        app.run()
    finally:
        gc.freeze()  # otherwise Python scans all objects several times before it exits
