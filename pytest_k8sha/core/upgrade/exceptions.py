"""Says what the subjects in the exceptions of earlier releases stand for today."""

from __future__ import annotations

from functools import lru_cache

from pytest_k8sha.core.access import connections
from pytest_k8sha.core.upgrade import finding_texts


@lru_cache(maxsize=4096)  # each exception is compared with each finding of its check
def subjects(stored: str, code: str, *, for_all_sources: bool) -> list[str]:
    """Returns the patterns for the stored subject and code of an exception.

    One without a code has the subject as its check worded it then. One for connections listed their sources, also if
    it was ``for_all_sources``: for a finding whose name omits them today.
    """
    if not code:
        return finding_texts.names(stored)
    if for_all_sources and code.startswith((*connections.OPEN_TO_ALL, "inconclusive")):
        return [connections.without_sources(stored)]
    return [stored]
