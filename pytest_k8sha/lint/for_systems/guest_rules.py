"""What the systems for guest clusters share: their lint rules, and a check that applies them to a cluster's objects."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from ipaddress import ip_network
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.lint.containers.pods import Scope
from pytest_k8sha.lint.declarations import combined
from pytest_k8sha.lint.engine.finding import FieldPath, Rule
from pytest_k8sha.lint.live.verdicts import judge_object

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.lint.declarations import ObjectRules

NOT_CONFINED = Rule(
    "LNT-091",
    "warning",
    "A guest cluster that is not isolated from its host or from other guests",
    "The guest's administrator can read or change what belongs to the host or to another guest.",
    "give the guest its own data and credentials, and limit what it creates on the host",
)
UNUSABLE = Rule(
    "LNT-095",
    "error",
    "A guest cluster that its controller rejects or cannot start",
    "A webhook rejects the object, or it never becomes ready.",
    "correct the field",
)
FRAGILE = Rule(
    "LNT-096",
    "warning",
    "A guest cluster that is not redundant, or is not repaired",
    "The loss of one pod or machine stops the guest's API, or the lost machine is not replaced.",
    "run several replicas, and let the controller replace them",
)


def at(obj: Object, path: str) -> FieldPath:
    """Returns the location of a field such as ``spec.replicas``."""
    return FieldPath(obj, tuple(path.split(".")))


def overlapping_ranges(
    location: FieldPath, pods: Iterable[str], services: Sequence[str]
) -> Iterator[Finding]:
    """Yields a mistake for each pod range that overlaps a Service range. Raises `ValueError` for an invalid CIDR."""
    for pod_range in pods:
        for service_range in services:
            if ip_network(pod_range, strict=False).overlaps(
                ip_network(service_range, strict=False)
            ):
                message = f"the pod range {pod_range} overlaps the Service range {service_range}"
                remedy = "create the cluster with ranges that do not overlap"
                yield UNUSABLE.failed("ranges-overlap", location, message, remedy)


def judge_objects(judge: Judge, cluster: ConnectedCluster, *tables: ObjectRules) -> None:
    """Applies the rules to a cluster's objects in their preferred version. Raises `NotEvaluated` if there is none."""
    scope = Scope(cluster.snapshot.of_kind)
    rules = combined(*tables)
    objects = [(obj, rule) for kind, rule in rules.items() for obj in scope.objects(*kind)]
    if not objects:
        raise NotEvaluated(f"there is no {' and no '.join(kind for _, kind in rules)}")

    for obj, rule in objects:
        if is_being_deleted(obj):
            judge.skipped(obj, "it is being deleted")
        else:
            judge_object(judge, obj, scope, rule, counts=lambda _: True)
