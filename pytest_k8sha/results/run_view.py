"""What a record says about its run, apart from the results."""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Annotated

from pytest_k8sha.results.fields import Count, Else, Number, Texts, Words


@dataclass
class RunView:
    """One run or shard, as recorded. ``duration`` is in seconds, or None if the run did not end."""

    id: Words
    owner: Words = ""
    shard: Words = ""
    tool_version: Words = ""
    python: Words = ""
    argv: Texts = ()
    clusters: Texts = ()
    uids: Annotated[dict[str, str], Else({})] = field(default_factory=dict)
    """The UID of each cluster by name. Empty for a cluster that the run created."""
    started: str = ""
    ended: str = ""
    exitstatus: Annotated[int | None, Else(None)] = None
    duration: Number = None
    interrupted: Annotated[bool, bool] = False
    crashed: bool = False
    results: Count = 0
    other_failures: Annotated[int | None, Else(None)] = None
    """The number of pytest failures without a result, such as tests without a cluster. None if unknown."""
    namespaces: Texts = ()
    """The values of ``--namespace``."""
    teams: Texts = ()
    """The values of ``--team``."""
    selected_tests: Texts = ()
    """The names of the tests that ``argv`` selects by node id, as they are called today."""

    @property
    def selected_by_id(self) -> bool:
        """Whether the user named single checks, which pytest gets as node ids, instead of suites or files."""
        return any(
            "::" in argument and not argument.startswith("-") and previous != "--deselect"
            for previous, argument in pairwise(("", *self.argv))
        )


@dataclass(frozen=True)
class Digest:
    """Identifies a record. ``verified`` means an intact hash chain. A truncated last line counts only as a crash."""

    path: Path
    head: str
    length: int
    verified: bool
    problems: tuple[str, ...] = ()


@dataclass(frozen=True)
class Teardown:
    """Something that could not be removed."""

    what: Words
    cluster: Words
    problem: Words
    remedy: Words
    run: str
