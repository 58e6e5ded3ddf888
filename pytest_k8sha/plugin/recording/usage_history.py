"""Gives a check the usage figures of the record with which its run is compared."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.safety import hash_chain, record_line
from pytest_k8sha.models.usage.history import TABLE, UsageHistory

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.plugin.session import Session

_MARKS = (f'"{TABLE}"'.encode(), b'"kind":"cluster"')


class EarlierUsage:
    """Reads the earlier records once."""

    def __init__(self, session: Session) -> None:
        self._session = session

    def history(self, cluster: Cluster, check: str) -> UsageHistory:
        now = _time_of_figures(cluster)
        rows = []
        for kind, data in self._lines:
            if kind == "cluster" and data.get("name") == cluster.name:
                facts = self._session.readiness(cluster.name).facts
                if _are_different_clusters(data, facts):
                    return UsageHistory((), now)
            elif (data.get("cluster"), data.get("check")) == (cluster.name, check):
                rows = data.get("tables", {}).get(TABLE, [])
        return UsageHistory(rows, now)

    @cached_property
    def _lines(self) -> list[tuple[str, dict[str, Any]]]:
        with suppress(K8shaError, OSError):  # the comparison reports a record that cannot be read
            return list(self._read())
        return []

    def _read(self) -> Iterator[tuple[str, dict[str, Any]]]:
        for path in self._session.options.compare:
            for file in hash_chain.files(path):
                for text in hash_chain.raw_lines(file):
                    # Parsing all lines would take seconds for a large cluster.
                    if not any(mark in text for mark in _MARKS):
                        continue

                    raw = text.rstrip(b"\n")
                    line = record_line.parse(raw)
                    if line and not record_line.damage(raw, line):
                        yield line["kind"], line["data"]


def _are_different_clusters(earlier: dict[str, Any], current: dict[str, Any]) -> bool:
    uids = {_lasting_uid(earlier), _lasting_uid(current)}
    return len(uids - {""}) > 1


def _lasting_uid(facts: dict[str, Any]) -> str:
    """A cluster that the run created has a new uid each time."""
    own_uid = "" if facts.get("made") else facts.get("uid")
    return str(facts.get("source_uid") or own_uid or "")


def _time_of_figures(cluster: Cluster) -> float:
    """The figures of a twin are as old as its snapshot."""
    if cluster.state.provider == "twin":
        from pytest_k8sha.clusters.providers.twin.provider import about

        with suppress(ValueError):
            return seconds_of(about(cluster.state).taken)
    return clock.epoch()
