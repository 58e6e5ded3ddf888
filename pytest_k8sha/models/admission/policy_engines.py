"""Reads what the policies of admission engines match. One webhook serves all policies of an engine, so the webhook's
own rules and selectors do not show what each policy excludes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.core.add_ons import ExemptingAnnotation as ExemptingAnnotation
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.core.kubernetes.objects import Object


@dataclass(frozen=True)
class EngineRule:
    """An enforced rule. An object or namespace that does not match one of the selectors may bypass it. ``only_new``
    lists the workload resources that it validates on CREATE but not on UPDATE. The texts in ``code`` are its
    expressions, which may read labels too."""

    name: str
    object_selectors: list[Object]
    namespace_selectors: list[Object]
    only_new: tuple[str, ...] = ()
    code: Any = None


class AdmissionEngine(Protocol):
    """Reads the policies of an admission webhook that is configured with custom resources::

        class Guardrails:
            def is_policy(self, kind):
                return kind.group == "guardrails.example.com"

            def rules(self, policy, namespace):
                selector = policy["spec"].get("selector", {})
                yield EngineRule(policy["metadata"]["name"], [selector], namespace_selectors=[])

    The checks then know by which labels a tenant could bypass a policy. ``EngineRule`` is in
    ``pytest_k8sha.models.admission.policy_engines``.
    """

    def is_policy(self, kind: Kind) -> bool:
        """Returns whether objects of this kind are policies of the engine."""

    def rules(self, policy: Object, namespace: Mapping[str, Any]) -> Iterable[EngineRule]:
        """Returns the rules of a policy that are enforced in the namespace with this metadata."""


ADMISSION_ENGINES: ExtensionPoint[AdmissionEngine] = ExtensionPoint(
    "AdmissionEngine", AdmissionEngine
)


EXEMPTING_ANNOTATIONS: ExtensionPoint[ExemptingAnnotation] = ExtensionPoint(
    "AddOn.exempting_annotations", ExemptingAnnotation
)


def read(cluster: ConnectedCluster, namespace: str) -> Iterator[EngineRule]:
    """Yields the rules that apply to a namespace. Raises `ApiError` and `TransportError`."""
    for kind in cluster.kinds:
        for engine in ADMISSION_ENGINES:
            if not engine.is_policy(kind):
                continue

            metadata = cluster.resource("v1", "Namespace").get(namespace)["metadata"]
            scope = namespace if kind.namespaced else ""
            for policy in cluster.resource(kind.api_version, kind.kind).list(scope):
                yield from engine.rules(policy, metadata)


def matches_namespace(match: Object, namespace: Mapping[str, Any]) -> bool:
    """Returns whether ``namespaces``, ``excludedNamespaces`` and ``namespaceSelector`` all select the namespace."""
    name = namespace["name"]
    included = match.get("namespaces") or ["*"]
    if not any(fnmatchcase(name, pattern) for pattern in included):
        return False

    excluded = match.get("excludedNamespaces") or []
    if any(fnmatchcase(name, pattern) for pattern in excluded):
        return False

    return selects(match.get("namespaceSelector") or {}, namespace.get("labels") or {})
