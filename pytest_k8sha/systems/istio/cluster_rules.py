"""Applies Istio's lint rules to the objects of a cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.extension import name_of, value_at
from pytest_k8sha.lint.live.verdicts import is_error, judge_object
from pytest_k8sha.models.workloads.resource_checks import selected_namespaces
from pytest_k8sha.models.workloads.results import require
from pytest_k8sha.systems.istio.lint_rules import ISTIO_RULES
from pytest_k8sha.systems.istio.mesh_objects import NETWORKING, SECURITY, ClusterScope
from pytest_k8sha.systems.istio.policy_evaluation import ROOT_NAMESPACES

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Finding, Judge, Object, Scope


def _mesh_config_maps(cluster: ConnectedCluster) -> list[Object]:
    """Returns the ConfigMaps that hold the mesh configuration.

    Only those in the namespace of a control plane count. Elsewhere, a tenant could have created
    them.
    """
    resource = cluster.resource("v1", "ConfigMap")
    maps = [*resource.list(labels="istio.io/rev"), *resource.list(fields="metadata.name=istio")]
    maps = [obj for obj in maps if value_at(obj, "data.mesh")]
    unconfirmed = {*map(namespace_of, maps)} - {*ROOT_NAMESPACES}
    if unconfirmed:
        for injector in cluster.resource(
            "admissionregistration.k8s.io/v1", "MutatingWebhookConfiguration"
        ).list():
            unconfirmed = {
                namespace for namespace in unconfirmed if not _injects_from(injector, namespace)
            }

    return [obj for obj in maps if namespace_of(obj) not in unconfirmed]


def _injects_from(injector: Object, namespace: str) -> bool:
    """Returns whether a webhook configuration belongs to a control plane in this namespace.

    The injector of an external control plane has no Service; its name ends with the namespace.
    """
    is_named = name_of(injector).removeprefix("istio-sidecar-injector").endswith(f"-{namespace}")
    webhooks = [
        each
        for each in injector.get("webhooks") or ()
        if each["name"].endswith("sidecar-injector.istio.io")
    ]
    homes = {value_at(webhook, "clientConfig.service.namespace") for webhook in webhooks}
    return namespace in homes or (None in homes and is_named)


def scope_of(cluster: ConnectedCluster) -> ClusterScope:
    """Returns the objects of a cluster in the form that lint rules read. Each kind is read on first use."""

    @cache
    def objects(group: str, kind: str) -> list[Object]:
        if kind == "ConfigMap":
            return _mesh_config_maps(cluster)
        if group not in {"", NETWORKING, SECURITY}:
            return []
        return cluster.snapshot.of_kind(group, kind)

    return ClusterScope(objects)


def selected(objects: Iterable[Object], request: Any) -> list[Object]:
    """Returns the objects in the namespaces that the run selects; all of them if it selects none."""
    namespaces = selected_namespaces(request)
    return [obj for obj in objects if not namespaces or namespace_of(obj) in namespaces]


def judge_kinds(
    scope: ClusterScope,
    judge: Judge,
    request: Any,
    kinds: Sequence[str],
    counts: Callable[[Finding], bool] = is_error,
) -> None:
    """Applies the lint rules to each object of these kinds, and fails it for the findings that ``counts`` accepts."""
    rules = {
        kind: (group, rule) for (group, kind), rule in ISTIO_RULES.objects.items() if kind in kinds
    }
    objects = selected(
        (obj for kind, (group, _) in rules.items() for obj in scope.objects(group, kind)), request
    )
    require(objects, " or ".join(kinds))

    def once_per_code(obj: Object, scope: Scope) -> Iterable[Finding]:
        _, rule = rules[obj["kind"]]
        return {mistake.code: mistake for mistake in rule(obj, scope) if counts(mistake)}.values()

    for obj in objects:
        judge_object(judge, obj, scope, once_per_code, counts, namespace_of(obj))
