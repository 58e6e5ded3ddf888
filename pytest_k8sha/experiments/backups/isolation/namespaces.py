"""Isolates the namespaces of a test restore, from before its first pod starts until its last one has ended."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.cleanup import undo, undo_names
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, RequestError, WaitTimeout
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.model import LABEL_RUN, ObjectRef
from pytest_k8sha.core.text import listed
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.isolation import (
    bypasses,
    enforcement,
    policies,
    startup_delay,
)
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.models.network.endpoints import Namespace
from pytest_k8sha.models.network.policy import API_VERSION
from pytest_k8sha.models.network.rules import Rules

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

SUBJECT = ObjectRef.for_name("isolation of the restored pods")
POSSIBLE_CAUSE = (
    f"the cause may be the NetworkPolicy {policies.NAME}, which isolates the restored pods"
)

_STOP_TIMEOUT = 60.0


@dataclass
class RestoreIsolation:
    """The pods of ``namespaces`` reach only each other and DNS. ``allowed`` has more ``ingress`` and ``egress`` rules,
    and ``opt_out`` tells the user how to restore without isolation. ``hint`` is a milder way to let a pod connect."""

    cluster: ConnectedCluster
    namespaces: Sequence[str]
    opt_out: str
    allowed: Mapping[str, list[Object]] = field(default_factory=dict)
    hint: str = ""
    _has_begun: bool = field(default=False, init=False)
    _journal_entry: int = field(default=0, init=False)

    @property
    def runs_pods(self) -> bool:
        """Also true for a cluster without nodes, where an autoscaler may add them."""
        known = self.cluster.capabilities.known
        return "nodes:real" in known or "nodes:simulated" not in known

    @property
    def delay_container(self) -> Object:
        """The init container that each restored pod must start with; empty on simulated nodes."""
        return startup_delay.container(probe_pods.image_of(self.cluster)) if self.runs_pods else {}

    @property
    def advice(self) -> str:
        """What to consider if a restored pod does not become ready."""
        remedy = self.hint or f"if they may connect to production, {self.opt_out}"
        return f"{POSSIBLE_CAUSE}; {remedy}"

    def with_advice(self, finding: Finding) -> Finding:
        """Adds `advice` to the finding of a workload that did not become ready, whose backup need not be at fault."""
        is_workload = finding.object and finding.object.kind not in {
            "PersistentVolumeClaim",
            "Service",
        }
        if not (self.runs_pods and is_workload and finding.is_inconclusive):
            return finding
        return replace(finding, seen=f"{finding.seen}; {self.advice}")

    def begin(self, objects: Mapping[Key, Object]) -> None:
        """Creates the policies. Raises `Inconclusive` unless they are known to isolate the pods of ``objects``.

        The caller adds `delay_container` to those pods, for example with `delayed`.
        """
        if self.runs_pods:
            gap = self._known_gap(objects) or self._probe()
            if gap:
                raise Inconclusive(
                    f"nothing was restored, because the restored pods could connect to production: {gap}",
                    remedy=f"if a second copy of the application can do no harm, {self.opt_out}",
                )

            way = {"of": undo_names.RESTORED_PODS, "namespaces": list(self.namespaces)}
            subject = f"restored pods in {listed(self.namespaces)}"
            self._journal_entry = undo.begin(self.cluster, subject, undo_spec=way)

        self._apply(self.allowed)
        self._has_begun = True

    def delayed(self, objects: Mapping[Key, Object]) -> dict[Key, Object]:
        """Returns the objects, with the `startup_delay` in those that start isolated pods."""
        delayed = dict(objects)
        for key, obj in objects.items():
            if self.runs_pods and key.namespace in self.namespaces:
                delayed[key] = startup_delay.added(obj, probe_pods.image_of(self.cluster))
        return delayed

    def finding(self) -> Finding:
        """Says what is known about the isolation after the restore, when operators have added their objects."""
        if not self.runs_pods:
            return Finding.skipped(SUBJECT, "the nodes are simulated, and send no packets")

        pods = {Key.of(pod): pod for pod in _pods_in(self.cluster, self.namespaces)}
        gap = self._known_gap(pods)
        if gap:
            return Finding.inconclusive(SUBJECT, f"they may have connected to production: {gap}")

        undelayed = [key for key, pod in sorted(pods.items()) if _started_at_once(pod)]
        if undelayed:
            seen = f"{listed(undelayed)} did not wait for the NetworkPolicy, and may have connected to production"
            return Finding.inconclusive(SUBJECT, seen)

        seen = "their NetworkPolicy blocked a probe pod before the restore"
        if self.allowed.get("egress"):
            seen += "; your own egress rules were added afterwards"
        return Finding.passed(SUBJECT, seen)

    def stop_pods(self) -> None:
        """Ends the pods for good. The deletion of a namespace can remove its policies while its pods still run.
        Raises `WaitTimeout`."""
        if not self._has_begun or not self.runs_pods:
            return

        pods = _pods_in(self.cluster, self.namespaces)
        occupied = {pod["metadata"]["namespace"] for pod in pods}
        _stop_pods(self.cluster, sorted(occupied))
        undo.end(self.cluster, self._journal_entry)

    def _apply(self, allowed: Mapping[str, list[Object]]) -> None:
        manifest = policies.manifest(self.namespaces, allowed)
        for namespace in self.namespaces:
            self.cluster.resource(API_VERSION, "NetworkPolicy").apply(manifest, namespace)

    def _known_gap(self, objects: Mapping[Key, Object]) -> str:
        """Returns why the policy may not isolate all pods; empty if no object shows that."""
        ways_around = list(bypasses.find(objects))
        if ways_around:
            return f"no NetworkPolicy restricts this: {listed(ways_around)}"

        self.cluster.snapshot.forget()
        for name in self.namespaces:
            rules = Rules.of(self.cluster, name)
            namespace = Namespace.of(self.cluster.resource("v1", "Namespace").get(name))
            others = [*policies.allowing_egress(rules), *policies.overruling(rules, namespace)]
            if others:
                return f"{listed(others)} may allow egress from their namespace"
        return ""

    def _probe(self) -> str:
        """Returns why the probe pods have not shown the isolation; empty if they were blocked."""
        try:
            # Without the user's rules, which may allow the probe's connection.
            is_blocked = enforcement.blocks_egress(
                self.cluster, self.namespaces[0], lambda: self._apply({})
            )
        except (NotEvaluated, RequestError, WaitTimeout) as error:
            return f"no probe pod has shown that a NetworkPolicy is enforced: {error}"

        if is_blocked:
            return ""
        return (
            "a probe pod reached another namespace despite a NetworkPolicy, so the network plugin of cluster "
            f"{self.cluster.name} does not enforce it within {startup_delay.SECONDS} s, or a cluster-wide policy "
            "overrules it"
        )


def _started_at_once(pod: Object) -> bool:
    """Whether a pod of the application lacks the delay. The labels show k8sha's own pods, which have no Secrets."""
    is_helper = name_of(pod).startswith("k8sha-") and LABEL_RUN in labels_of(pod)
    return not is_helper and not startup_delay.is_in(pod)


def stop_journalled_pods(cluster: ConnectedCluster, way: Mapping[str, Any]) -> None:
    """Does what `RestoreIsolation.stop_pods` does, after a run was killed. Idempotent; see `UndoHandler`."""
    selector = f"{LABEL_RUN}={cluster.run.id}"
    owned = cluster.resource("v1", "Namespace").list(labels=selector)
    active = {name_of(namespace) for namespace in owned if not is_being_deleted(namespace)}

    # A namespace without pods needs the quota too, because the restore may still be running.
    _stop_pods(cluster, [name for name in way["namespaces"] if name in active])


def _stop_pods(cluster: ConnectedCluster, namespaces: Sequence[str]) -> None:
    # Whatever controls the pods, it cannot replace them under this quota.
    quotas = cluster.resource("v1", "ResourceQuota")
    quota = {"metadata": {"name": policies.NAME}, "spec": {"hard": {"pods": "0"}}}
    for namespace in namespaces:
        quotas.apply(quota, namespace)

    def have_ended() -> bool:
        limits = [value_at(quotas.get(policies.NAME, name), "status.hard") for name in namespaces]
        running = [pod for pod in _pods_in(cluster, namespaces) if not is_terminated(pod)]
        for pod in running:
            location = (name_of(pod), pod["metadata"]["namespace"])
            cluster.resource("v1", "Pod").delete(*location, grace=1, missing_ok=True)
        return all(limits) and not running

    eventually(have_ended, what="the restored pods have ended", timeout=_STOP_TIMEOUT)


def _pods_in(cluster: ConnectedCluster, namespaces: Sequence[str]) -> Iterator[Object]:
    for namespace in namespaces:
        yield from cluster.resource("v1", "Pod").list(namespace)
