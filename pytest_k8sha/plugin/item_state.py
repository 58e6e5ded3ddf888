"""The state of one test item: its check, requirements, cluster and judge."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.rules.catalogue import CheckSpec, spec_of
from pytest_k8sha.rules.judge import Judge

ROOT = "_k8sha"
TARGET = "_k8sha_target"
OVERVIEW = "fleet_overview"


@dataclass(frozen=True)
class Needs:
    """The preconditions for evaluating a test. ``impact`` is None if the test does not declare one."""

    impact: Impact | None = None
    requires: tuple[str, ...] = ()
    clusters: int = 1
    promises: tuple[str, ...] = ()
    """The isolation guarantees that the tenancy model must provide."""


@dataclass
class Case:
    """One test item that uses the plugin. ``cluster`` is empty when it runs on none or across all."""

    item: pytest.Item
    spec: CheckSpec | None
    needs: Needs
    cluster: str
    everywhere: bool
    """The test uses the whole fleet."""
    overlooks: bool
    """The test inspects the fleet as it is: a missing cluster is a finding, not a reason to stop. Only for tests with
    the impact observe; any other test checks each cluster's impact ceiling first."""
    judged: bool
    """The verdict comes from the judge: a check, or a test that uses the fixture `judge`."""
    judge: Judge = field(default_factory=Judge)
    namespaces: list[str] = field(default_factory=list)
    """Namespaces that the test uses, for the diagnostics."""
    used: dict[str, dict[str, None]] = field(default_factory=dict)
    """The namespaces in which each cluster's methods were called, as ordered sets."""
    started: str = ""
    duration: float = 0.0
    concluded: bool = False
    explained: bool = False
    """The failure's message says all, so no logs are shown."""
    connected: bool = False
    """The set-up has reached the test's clusters, so using them creates none."""
    broken: str = ""
    """The reason of the first failed attempt, if the item is rerun, for example by pytest-rerunfailures."""

    @property
    def is_bundled(self) -> bool:
        """Whether this is a check of the suites or of a system."""
        return self.spec is not None and _is_in_suites(self.item.path)

    def namespaces_on(self, cluster: str) -> list[str]:
        """The namespaces of the test on one cluster."""
        return list(
            dict.fromkeys(
                [*(self.namespaces if cluster == self.cluster else ()), *self.used.get(cluster, ())]
            )
        )

    def describe(self) -> dict[str, Any]:
        """Returns the record fields of a result that are known before the test runs."""
        spec = self.spec.as_dict() if self.spec else {}
        return {
            "check": spec.get("id", ""),
            "title": spec.get("title", "") or self.item.nodeid,
            "suite": spec.get("suite", ""),
            "severity": spec.get("severity", ""),
            "impact": spec.get("impact", "") or str(self.needs.impact or ""),
            "controls": spec.get("controls", []),
            "why": spec.get("why", ""),
            "remedy": spec.get("remedy", ""),
            "cluster": self.cluster,
            "nodeid": self.item.nodeid,
            **({"causes": spec["causes"]} if spec.get("causes") and not self.is_bundled else {}),
        }


@cache
def _is_in_suites(path: Path) -> bool:
    return path.resolve().is_relative_to(bundled("suites"))


CASE = pytest.StashKey[Case]()


def needs_of(item: Any) -> Needs:
    """Reads the preconditions from the check, else from the markers. Raises `UsageError` for an invalid marker."""
    spec = spec_of(getattr(item, "obj", None))
    if spec:
        return Needs(spec.impact, spec.requires, spec.clusters, spec.promises)

    impact = "disrupt" if is_search(item) else _one(item, "k8sha_impact", str)
    clusters = _one(item, "k8sha_clusters", int)
    requires = [
        requirement for marker in item.iter_markers("k8sha_requires") for requirement in marker.args
    ]
    return Needs(Impact.parse(impact) if impact else None, tuple(requires), clusters or 1)


def is_search(item: Any) -> bool:
    """Whether an ordinary test is run with faults on the calls of its workloads."""
    options = item.config.getoption("k8sha_search", default=False) or item.config.getoption(
        "k8sha_break", default=()
    )
    return (
        bool(options or item.get_closest_marker("k8sha_search"))
        and spec_of(getattr(item, "obj", None)) is None
    )


def _one(item: Any, name: str, kind: type) -> Any:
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

    names: Sequence[str] = getattr(item, "fixturenames", ())
    spec = spec_of(getattr(item, "obj", None))
    if ROOT not in names and spec is None:
        return None

    callspec = getattr(item, "callspec", None)
    cluster = callspec.params.get(TARGET, "") if callspec else ""
    needs = needs_of(item)
    read_only = needs.impact in {None, Impact.OBSERVE}
    case = Case(
        item=item,
        spec=spec,
        needs=needs,
        cluster=cluster,
        everywhere=not cluster and bool({"fleet", OVERVIEW} & set(names)),
        overlooks=not cluster and read_only and OVERVIEW in names and "fleet" not in names,
        judged=spec is not None or "judge" in names,
        judge=Judge(rule=spec.title, remedy=spec.remedy) if spec else Judge(),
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
