"""Collects the conflicts of a cluster or of manifests, and reports each for one of its objects."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.unique_names import routes, sockets
from pytest_k8sha.checks.availability.workloads.unique_names.conflict import Conflict, in_order
from pytest_k8sha.clusters.dependencies.routes import GATEWAY_API
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.default_classes import default_class_annotations
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.inventory import is_judged, readable_objects
from pytest_k8sha.models.workloads.results import require, uncertain
from pytest_k8sha.models.workloads.workload import KINDS, Workload

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.manifests import Manifests
    from pytest_k8sha.models.workloads.model import Inventory

    Objects = Callable[[str, str], list[Object]]

RULE = "only one object uses a route, a port or an address"
_CLASSES = {"IngressClass": "networking.k8s.io", "StorageClass": "storage.k8s.io"}


def _conflicts_in(manifests: Manifests) -> Iterator[Finding]:
    """A conflict between two objects is a warning, because they may be meant for different clusters."""
    inventory = manifests.inventory
    for finding in _findings(_conflicts(inventory, inventory.objects), lambda _: True):
        yield replace(finding, severity="warning") if finding.related else finding


@check(
    "AVL-SEL-005",
    "No route, port or fixed address is used twice",
    severity="high",
    impact="observe",
    why="The API server accepts both uses, and only one takes effect. Which one can change with a restart.",
    remedy="Decide which of the two is meant, and change or remove the other.",
    controls=REDUNDANCY,
    on_manifests=_conflicts_in,
    causes=[
        Cause("used-twice", "broken", "{object} {uses|use} a route, port or address that is taken"),
        Cause(
            "two-default-classes",
            "hygiene",
            "{object} {is|are} not the only default class",
            code="used-twice:default class annotation",
        ),
    ],
    reads=[*permissions.ROUTES, "storageclasses.storage.k8s.io"],
)
def check_unique_names(inventory: Inventory, namespaces: list[str], judge: Judge) -> None:
    """The check fails for:

    - a host and path that Ingresses of one class, or HTTPRoutes of one listener, send to different
      Services. Ingresses with different addresses, or with annotations for canaries, weights,
      priorities or further conditions, may share a path;
    - a host port that a DaemonSet takes on the nodes of another workload;
    - a port that two containers of a pod declare. It is a suggestion unless both also probe or
      configure it;
    - one name for two ports of a pod, if a Service means the second;
    - a port of a `loadBalancerIP` or an external IP that two Services ask for.

    A second default IngressClass or StorageClass is a suggestion.
    AVL-HPA-001 reports two autoscalers for one workload. The API server itself refuses
    a node port or a cluster IP that is taken; in manifests, LNT-116 reports those.
    """
    objects = partial(readable_objects, inventory, judge)
    conflicts = list(_conflicts(inventory, objects))
    if not namespaces:
        conflicts += _default_classes(objects)

    failures = _findings(conflicts, partial(is_judged, chosen=namespaces))
    judge.add(failures)
    if not failures:
        require(inventory.workloads or inventory.services, "workload or Service")
        # The only findings so far are the kinds that could not be listed.
        compared = "ports and addresses" if judge.findings else "routes, ports and addresses"
        judge.passed(ObjectRef.for_name(compared), "each is used once")


def _conflicts(inventory: Inventory, objects: Objects) -> Iterator[Conflict]:
    """The other user of a name may be in any namespace, also in one that is not judged."""
    classes = objects("networking.k8s.io", "IngressClass")
    yield from routes.ingress_conflicts(objects("networking.k8s.io", "Ingress"), classes)
    yield from routes.http_route_conflicts(objects(GATEWAY_API, "HTTPRoute"))
    yield from sockets.address_conflicts(objects("", "Service"))

    workloads = [Workload(obj) for kind in KINDS for obj in objects("apps", kind)]
    yield from sockets.host_port_conflicts(workloads)
    for workload in inventory.workloads:
        yield from sockets.container_conflicts(workload)
        yield from sockets.port_name_conflicts(inventory, workload)


def _default_classes(objects: Objects) -> Iterator[Conflict]:
    for kind, group in _CLASSES.items():
        classes = in_order(objects(group, kind))
        defaults = [obj for obj in classes if default_class_annotations(kind, obj)]
        keys = {key for obj in defaults for key in default_class_annotations(kind, obj)}
        for other in defaults[1:]:
            effect = "an object without a class gets whichever was created last"
            remedy = f"remove the annotation {' and '.join(sorted(keys))} from all but one"
            name = "default class annotation"
            yield Conflict(defaults[0], other, name, effect, remedy, "metadata.annotations")


def _findings(conflicts: Iterable[Conflict], is_selected: Callable[[str], bool]) -> list[Finding]:
    findings = {}
    for conflict in conflicts:
        subject = ObjectRef.of(conflict.second)
        other = ObjectRef.of(conflict.first)
        if subject == other and conflict.first is not conflict.second:
            continue  # manifests define the object twice, which LNT-116 reports
        if not is_selected(subject.namespace):
            subject, other = other, subject
        if not is_selected(subject.namespace):
            continue

        use = f"{other} also has the {conflict.name}"
        if subject == other:
            use = f"it has the {conflict.name} twice"
        finding = Finding.failed(
            subject,
            f"{use}, so {conflict.effect}",
            rule=RULE,
            remedy=conflict.remedy,
            related={other} - {subject},
            field=conflict.field,
            code=f"used-twice:{conflict.name}",
        )
        findings[subject, finding.code] = finding if conflict.is_certain else uncertain(finding)
    return list(findings.values())
