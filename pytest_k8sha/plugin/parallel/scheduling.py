"""The pytest-xdist scheduler for runs in which each cluster can have a worker of its own. Imported only under xdist."""

from __future__ import annotations

from functools import cached_property
from typing import Any

from xdist.scheduler import LoadScopeScheduling

from pytest_k8sha.plugin.parallel.xdist_files import collected


class ClusterScheduling(LoadScopeScheduling):  # type: ignore[misc]  # xdist has no types
    """Runs the tests of one cluster sequentially in one worker, so that none sees another's effects, such as a full
    quota. Tests that use several clusters, or none, form a separate group."""

    @cached_property
    def _cases(self) -> dict[str, dict[str, Any]]:
        return collected(self.config)

    def _split_scope(self, nodeid: str) -> str:
        case = self._cases.get(nodeid)
        if case:
            return str(case["result"]["cluster"])
        return nodeid.partition("::")[0]
