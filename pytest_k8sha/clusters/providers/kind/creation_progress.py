"""Shows the steps of `kind create cluster` while it runs."""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.local.progress import ProgressReporter

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Progress

_STEP = re.compile(r"^ • ([ -~]+).* \.\.\.$", re.MULTILINE)
"""Without a terminal, kind starts a step with a bullet, its name, an emoji and three dots."""


class CreationProgress:
    """Follows kind's log from the byte ``offset``. If it recognises no step, it still reports the time spent."""

    def __init__(self, log: Path, offset: int, progress: Progress) -> None:
        self._log = log
        self._offset = offset
        self._progress = progress
        self._reported = 0
        self._current = ProgressReporter(progress, "waiting for kind")
        self.is_pulling = False
        """Whether kind is at the step that downloads a missing node image."""

    def report(self) -> None:
        """Reports each step that has begun since the last call, and at intervals how long the current one has taken."""
        output = self._log.read_bytes()[self._offset :].decode("utf-8", "replace")
        names = _STEP.findall(output)

        for name in names[self._reported :]:
            step = name[0].lower() + name[1:].rstrip()
            self._progress(step)
            self.is_pulling = step.startswith("ensuring node image")
            self._current = ProgressReporter(self._progress, step)

        self._reported = len(names)
        self._current.passes()
