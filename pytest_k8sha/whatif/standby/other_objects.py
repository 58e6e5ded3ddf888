"""Compares the objects that no other step judges, such as policies, DaemonSets and the routes of a mesh.

What such a difference does to a failover is not known, so it is inconclusive unless the kind is listed as harmless.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.routes import GATEWAY_API, ROUTE_KINDS
from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core.errors import Inconclusive, RequestError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.workloads.namespaces import has_own_name, is_add_on, is_system
from pytest_k8sha.whatif.standby.route_matches import matches_of

if TYPE_CHECKING:
    from pytest_k8sha.checks.failover.standbys import Pairing
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.standby.model import ClusterView

_NOT_COMPARED = {
    # The scale-up, or the comparison of routes, finds those that are needed.
    "": "ConfigMap Endpoints LimitRange PersistentVolumeClaim PodTemplate ResourceQuota Secret ServiceAccount",
    "apps": "Deployment StatefulSet",
    "autoscaling": "*",
    "autoscaling.k8s.io": "*",
    "discovery.k8s.io": "*",
    "keda.sh": "*",
    "resource.k8s.io": "*",
    GATEWAY_API: "Gateway ListenerSet ReferenceGrant",
    # They produce Secrets, which the scale-up looks for.
    "acme.cert-manager.io": "*",
    "bitnami.com": "SealedSecret",
    "cert-manager.io": "*",
    "certificates.k8s.io": "*",
    "external-secrets.io": "*",
    "secrets-store.csi.x-k8s.io": "*",
    # They deploy other objects, which are compared.
    "argoproj.io": "Application ApplicationSet AppProject AnalysisRun CronWorkflow Workflow",
    "helm.toolkit.fluxcd.io": "*",
    "kustomize.toolkit.fluxcd.io": "*",
    "source.toolkit.fluxcd.io": "*",
    # Requests are served without jobs, budgets, backups, monitoring and reports.
    "batch": "*",
    "policy": "*",
    "k8up.io": "*",
    "postgresql.cnpg.io": "Backup ScheduledBackup",
    "snapshot.storage.k8s.io": "*",
    "velero.io": "*",
    "volsync.backube": "*",
    "aquasecurity.github.io": "*",
    "monitoring.coreos.com": "*",
    "wgpolicyk8s.io": "*",
    # They describe the pods that run now.
    "cilium.io": "CiliumEndpoint",
    "metrics.k8s.io": "*",
}
"""The kinds of each API group whose differences do not decide a takeover."""

_ONLY_ADD = {
    "": "Pod ReplicationController Service",
    "apps": "DaemonSet ReplicaSet",
    "networking.k8s.io": "Ingress",
    "rbac.authorization.k8s.io": "*",
    GATEWAY_API: " ".join(ROUTE_KINDS),
}
"""The kinds that restrict nothing. A standby needs those of the primary, but may have more, and other settings."""


class OtherObjects:
    """The objects of a declared standby and its primary. ``namespaces`` is empty if all are checked."""

    def __init__(
        self,
        pairing: Pairing,
        primary: ClusterView,
        standby: ClusterView,
        namespaces: Collection[str],
    ) -> None:
        self._primary = primary
        self._standby = standby
        self._selected = namespaces
        self._paired_namespaces = {pair.primary.namespace for pair in pairing.pairs}
        self._of_workloads = {*_of_workloads(primary), *_of_workloads(standby)}

    def findings(self) -> Iterator[Finding]:
        kinds = {kind.qualified: kind for kind in (*self._standby.kinds, *self._primary.kinds)}
        unread = {}
        for name, kind in sorted(kinds.items()):
            if not _may_decide(kind):
                continue
            try:
                yield from self._compare(kind)
            except (Inconclusive, RequestError) as error:
                unread[name] = error

        if unread:
            reason = next(iter(unread.values()))
            remedy = "`k8sha rbac --api-group GROUP` prints a role that may list them"
            text = f"{listed(list(unread))} could not be compared: {reason}; {remedy}"
            yield Finding.inconclusive(ObjectRef.for_name("other objects"), text)

    def _compare(self, kind: Kind) -> Iterator[Finding]:
        primary = self._primary.name
        originals = _by_name(self._primary, kind)
        own = _by_name(self._standby, kind)
        may_restrict = not _is_listed(kind, _ONLY_ADD)

        for key, obj in (originals | own).items():
            if key not in own:
                difference = "it does not exist"
            elif key not in originals:
                difference = f"it applies, but {primary} does not have it" if may_restrict else ""
            elif may_restrict and obj.get("spec") != originals[key].get("spec"):
                difference = f"its spec differs from that in {primary}"
            elif _has_pods(originals[key]) and not _has_pods(obj):
                difference = "it has no ready pod"
            else:
                continue

            if difference and self._counts(obj):
                text = f"{difference}, and it is not known whether the service works then"
                yield Finding.inconclusive(obj, text, code="object-differs")

    def _counts(self, obj: Object) -> bool:
        kind = obj["kind"]
        namespace = namespace_of(obj)
        if namespace and not self._is_compared(namespace, kind):
            return False
        if kind.endswith(
            "Policy"
        ):  # also a generated one, whose owner may be outside the namespace
            return True
        if owner_of(obj) or normalize.skipped(obj):
            return False
        if kind == "RoleBinding":  # the permissions of people do not matter to a pod
            return any(subject["kind"] == "ServiceAccount" for subject in obj.get("subjects") or ())

        refs = [ObjectRef(kind, name_of(obj), namespace)]
        if kind in {"Ingress", *ROUTE_KINDS}:
            refs += [ObjectRef("Service", m.service[1], m.service[0]) for m in matches_of(obj)]
        return self._of_workloads.isdisjoint(map(str, refs))

    def _is_compared(self, namespace: str, kind: str) -> bool:
        if self._selected and namespace not in self._selected:
            return False
        if is_add_on(namespace) or is_system(namespace):
            # Each cluster configures its add-ons for itself, but requests pass their gateways and policies.
            return namespace in self._paired_namespaces and kind.endswith(("Gateway", "Policy"))
        if has_own_name(namespace):
            return namespace in self._paired_namespaces
        return self._primary.lookup.find("Namespace", namespace) is not None


def _may_decide(kind: Kind) -> bool:
    if "list" not in kind.verbs or (kind.group, kind.kind) in normalize.NEVER:
        return False
    if not kind.namespaced:
        return kind.kind.endswith("NetworkPolicy")
    return not _is_listed(kind, _NOT_COMPARED)


def _is_listed(kind: Kind, table: dict[str, str]) -> bool:
    return not {"*", kind.kind}.isdisjoint(table.get(kind.group, "").split())


def _by_name(cluster: ClusterView, kind: Kind) -> dict[tuple[str, str], Object]:
    objects = cluster.list_kind(kind.group, kind.kind)
    return {(namespace_of(obj), name_of(obj)): obj for obj in objects}


def _has_pods(obj: Object) -> bool:
    """Whether it is a DaemonSet with a ready pod."""
    return bool(value_at(obj, "status.numberReady"))


def _of_workloads(cluster: ClusterView) -> Iterator[str]:
    """Names what is judged together with a workload: itself, its custom resource and its Services."""
    for workload in cluster.inventory.workloads:
        if not workload.scalable:
            continue

        yield str(workload.ref)
        if owner := workload.operator:
            yield str(ObjectRef(owner["kind"], owner["name"], workload.namespace))
        yield from (str(ObjectRef.of(s)) for s in cluster.inventory.services_of(workload))
