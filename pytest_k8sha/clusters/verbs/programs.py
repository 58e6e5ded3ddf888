"""Runs the binaries that the user has installed: kubectl, kustomize and helm."""

from __future__ import annotations

import os
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path

from pytest_k8sha.core.errors import ProgramUnavailable
from pytest_k8sha.core.runtime import processes

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

PAGES = {
    "kubectl": "https://kubernetes.io/docs/tasks/tools/",
    "kustomize": "https://kubectl.docs.kubernetes.io/installation/kustomize/",
    "helm": "https://helm.sh/docs/intro/install/",
}


def run(
    commands: Sequence[Sequence[str | Path]],
    *,
    need: str,
    stdin: bytes | None = None,
    env: Mapping[str, str] | None = None,
    timeout: float = 60.0,
) -> processes.Completed:
    """Runs the first command whose binary is on PATH.

    Raises `ProgramUnavailable` with ``need``, the purpose of the binary, or `ProgramFailed` with its error output.
    """
    # The preferences in a kuberc change what kubectl does. With `interactive`, a delete succeeds and deletes nothing.
    env = {**(os.environ if env is None else env), "KUBERC": "off"}

    for command in commands:
        path = shutil.which(str(command[0]))
        if path:
            return processes.run([path, *command[1:]], stdin=stdin, env=env, timeout=timeout)

    names = [str(command[0]) for command in commands]
    problem = f"{need} needs the program {' or '.join(names)}, and none is on PATH"
    raise ProgramUnavailable(
        problem, remedy=f"install it: {', '.join(PAGES[name] for name in names)}"
    )
