"""The state of one test item: its check, requirements, cluster and judge."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.running_test import Attempt
from pytest_k8sha.core.catalogue.declaration import spec_of
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge

ROOT = "_k8sha"
"""The fixture that every test of the plugin depends on."""
TARGET = "_k8sha_target"
"""The fixture that is parametrised with the names of the clusters."""
OVERVIEW = "fleet_overview"
SEARCH_SECTION = "fault search"
"""The section of a test's report that has the tables of its search."""


@dataclass(frozen=True)
class Needs:
    """The preconditions for evaluating a test. ``impact`` is None if the test does not declare one."""

    impact: Impact | None = None
    requires: tuple[str, ...] = ()
    clusters: int = 1
    promises: tuple[str, ...] = ()
    """The isolation guarantees that the tenancy model must provide."""


@dataclass
class Case(Attempt):
    """One test item that uses the plugin."""

    item: pytest.Item
    needs: Needs
    everywhere: bool
    """The test uses the whole fleet."""
    overlooks: bool
    """The test inspects the fleet as it is: a missing cluster is a finding, not a reason to stop. Only for tests with
    the impact observe; any other test checks each cluster's impact ceiling first."""
    started: str = ""
    duration: float = 0.0
    concluded: bool = False
    """Whether the test has been given its verdict."""
    explained: bool = False
    """The failure's message says all, so no logs are shown."""
    connected: bool = False
    """The set-up has reached the test's clusters, so using them creates none."""
    uses_copy: bool = False
    """The check sends its dry runs to the copy of its cluster, and only reads the cluster itself."""
    broken: str = ""
    """The reason of the first failed attempt, if the item is rerun, for example by pytest-rerunfailures."""

    @property
    def is_bundled(self) -> bool:
        """Whether this is a check of the suites or of a system."""
        return self.spec is not None and _is_in_suites(self.item.path)

    def describe(self) -> dict[str, Any]:
        """Returns the record fields of a result that are known before the test runs."""
        fields: dict[str, Any] = {
            "check": "",
            "title": self.item.nodeid,
            "suite": "",
            "severity": "",
            "impact": str(self.needs.impact or ""),
            "controls": [],
            "why": "",
            "remedy": "",
            "cluster": self.cluster,
            "nodeid": self.item.nodeid,
        }
        if self.spec is None:
            return fields

        spec = self.spec.as_dict()
        fields["check"] = spec["id"]
        for key in ("title", "suite", "severity", "impact", "controls", "why", "remedy"):
            if spec.get(key):
                fields[key] = spec[key]

        # Reports take the causes of a bundled check from its declaration.
        if spec.get("causes") and not self.is_bundled:
            fields["causes"] = spec["causes"]
        return fields


@cache
def _is_in_suites(path: Path) -> bool:
    return path.resolve().is_relative_to(bundled("suites"))


CASE = pytest.StashKey[Case]()


def needs_of(item: Any) -> Needs:
    """Reads the preconditions from the check, else from the markers. Raises `UsageError` for an invalid marker."""
    spec = spec_of(getattr(item, "obj", None))
    if spec:
        return Needs(spec.impact, spec.requires, spec.clusters, spec.promises)

    level = "disrupt" if is_search(item) else _marker_argument(item, "k8sha_impact", str)
    clusters = _marker_argument(item, "k8sha_clusters", int) or 1
    requires: list[str] = []
    for marker in item.iter_markers("k8sha_requires"):
        if marker.kwargs or not all(isinstance(word, str) for word in marker.args):
            raise UsageError(
                "the marker k8sha_requires takes only strings",
                value=marker.kwargs or marker.args,
                remedy='such as k8sha_requires("nodes:real", "zones>=2")',
            )
        requires += marker.args

    impact = Impact.parse(level) if level else None
    return Needs(impact, tuple(requires), clusters)


def is_search(item: Any) -> bool:
    """Returns whether an ordinary test is run with faults on the calls of its workloads."""
    if spec_of(getattr(item, "obj", None)) is not None:
        return False
    if item.get_closest_marker("k8sha_search"):
        return True

    searches = item.config.getoption("k8sha_search", default=False)
    replays = item.config.getoption("k8sha_break", default=())
    return bool(searches or replays)


def has_chaos_marker(item: Any) -> bool:
    """Returns whether a test asks for experiments. Without arguments, the marker is only a label for ``-m``."""
    marker = item.get_closest_marker("chaos")
    return marker is not None and bool(marker.args or marker.kwargs)


def folders_of(item: pytest.Item) -> list[Path]:
    """Returns where a relative path is looked up: beside the test file, and then in the project's root folder."""
    return [item.path.parent, item.config.rootpath]


def uses_chaos(item: Any) -> bool:
    """Returns whether a test has the fixture `chaos`, or the marker."""
    return "chaos" in getattr(item, "fixturenames", ()) or has_chaos_marker(item)


def _marker_argument(item: Any, name: str, kind: type) -> Any:
    """Returns the only argument of a marker, or None if the test does not have the marker."""
    marker = item.get_closest_marker(name)
    if marker is None:
        return None

    if len(marker.args) != 1 or marker.kwargs or not isinstance(marker.args[0], kind):
        raise UsageError(
            f"the marker {name} takes one {kind.__name__}", value=(*marker.args, *marker.kwargs)
        )
    return marker.args[0]


def case_of(item: pytest.Item) -> Case | None:
    """Returns the case of an item, or None if the test does not use the plugin."""
    cached = item.stash.get(CASE, None)
    if cached is not None:
        return cached

    fixtures: Sequence[str] = getattr(item, "fixturenames", ())
    spec = spec_of(getattr(item, "obj", None))
    if ROOT not in fixtures and spec is None:
        return None

    callspec = getattr(item, "callspec", None)  # only a parametrised test has one
    cluster = callspec.params.get(TARGET, "") if callspec else ""
    needs = needs_of(item)

    uses_fleet = "fleet" in fixtures
    everywhere = not cluster and (uses_fleet or OVERVIEW in fixtures)
    is_read_only = needs.impact in {None, Impact.OBSERVE}
    judge = Judge(rule=spec.title, remedy=spec.remedy) if spec else Judge()

    case = Case(
        item=item,
        spec=spec,
        needs=needs,
        cluster=cluster,
        everywhere=everywhere,
        overlooks=everywhere and is_read_only and not uses_fleet,
        judged=spec is not None or "judge" in fixtures,
        judge=judge,
    )
    item.stash[CASE] = case
    return case


def renew(item: pytest.Item) -> None:
    """Resets a rerun item before its set-up, but keeps the reason of its earlier failure."""
    before = item.stash.get(CASE, None)
    if before is None or not before.concluded:
        return

    del item.stash[CASE]
    case = case_of(item)
    if case is not None:
        case.broken = before.broken


def judge_of(item: pytest.Item) -> Judge:
    """Returns the judge of a running test."""
    case = case_of(item)
    return case.judge if case else Judge()
