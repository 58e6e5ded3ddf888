"""Judges the objects on a federation hub, with the rules of the linter and by the status that the engine reports."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.listing.compressed_list import CompressedList
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.conditions import condition, is_condition_outdated
from pytest_k8sha.core.kubernetes.objects import group_of, is_being_deleted
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.lint.containers.pods import Scope
from pytest_k8sha.lint.live.verdicts import judge_object
from pytest_k8sha.models.workloads.objects import age
from pytest_k8sha.models.workloads.resource_checks import Problem
from pytest_k8sha.models.workloads.results import require

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.lint.live.verdicts import LiveRule

    Rules = Mapping[tuple[str, str], LiveRule]
    """Rules by the API group and kind of their objects."""


def scope_of(cluster: ConnectedCluster) -> Scope:
    """Returns the objects of a cluster. Each kind is listed once, and a kind that is not served has no objects."""

    @cache
    def objects(group: str, kind: str) -> list[Object]:
        return list(current_objects(cluster, group, kind))

    return Scope(objects)


def current_objects(cluster: ConnectedCluster, group: str, kind: str) -> Sequence[Object]:
    """Returns the objects of a kind; none if it is not served. A read-only run takes them from the cache."""
    served = next(
        (entry for entry in cluster.kinds if (entry.group, entry.kind) == (group, kind)), None
    )
    if not served:
        return []

    # The values of Secrets must not stay in the cache.
    if cluster.snapshot.read_only and kind != "Secret":
        return cluster.snapshot.compressed(served.api_version, kind)
    return CompressedList.request(cluster.client, served.api_version, kind)


def judge_objects(judge: Judge, cluster: ConnectedCluster, rules: Rules, description: str) -> None:
    """Applies the rules to all objects of their kinds. Raises `NotEvaluated` with ``description`` if none exists."""
    scope = scope_of(cluster)
    objects = [obj for key in rules for obj in scope.objects(*key) if not is_being_deleted(obj)]
    require(objects, description)
    for obj in objects:
        rule = rules[group_of(obj), obj["kind"]]
        namespace = obj["metadata"].get("namespace", "")
        judge_object(judge, obj, scope, rule, lambda mistake: mistake.severity != "note", namespace)


def require_recent(timestamp: str | None, max_age: float, event: str) -> None:
    """Raises `Inconclusive` if a periodic ``event`` is overdue. A stopped controller leaves its last status."""
    if timestamp and age(timestamp) > max_age:
        raise Inconclusive(
            f"the status is out of date: {event} at {timestamp}; check that the controller is running"
        )


def unmet(obj: Object, *types: str, remedy: str = "") -> Iterator[Problem]:
    """Yields a problem for the first of the conditions that is not True. Raises `Inconclusive` if one is missing, or
    describes an earlier generation."""
    for name in types:
        state = condition(obj, name)
        if not state:
            raise Inconclusive(f"no controller has set the condition {name}")
        if state.get("status") != "True":
            details = [state.get("reason"), redact_text(state.get("message"))]
            reason = ": ".join(filter(None, details))
            message = f"{name} is {state.get('status')}" + (f" ({reason[:300]})" if reason else "")
            yield Problem(message, f"condition:{name}", remedy=remedy)
            return
        if is_condition_outdated(obj, state):
            raise Inconclusive(
                f"the condition {name} describes an earlier generation of the object"
            )
