"""Inflicts faults on a set-up in a cluster with its real controllers. It uses no code of `pytest_k8sha.whatif`."""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.clusters.providers.base import Faults
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.conditions import condition, is_ready
from pytest_k8sha.core.kubernetes.objects import (
    Object,
    annotations_of,
    is_being_deleted,
    labels_of,
    name_of,
)
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from tests.integration.whatif.helpers.random_setups import CUSTOM_OWNERS, OWNERS, SetUp
from tests.integration.whatif.helpers.source_objects import TIMEOUT, create, manifest, owned_by

_UNREACHABLE = "node.kubernetes.io/unreachable"
_OUT_OF_SERVICE = {"key": "node.kubernetes.io/out-of-service", "effect": "NoSchedule"}
"""With this effect, it releases the pods that are stuck in Terminating, and evicts no others."""
RESTART = {"spec": {"template": {"metadata": {"annotations": {"example.com/restarted": "true"}}}}}
"""The patch that starts a rollout."""
_NONE_DISRUPTED = {"status": {"disruptedPods": None, "currentHealthy": 0}}
"""The wrong count shows when the controller has calculated the status again."""
QUOTA = "the quota is used up"
_UNCOUNTABLE = {"Job", "DaemonSet", CUSTOM_OWNERS[1]}
"""The owners without a scale subresource."""


@dataclass
class Observation:
    """The ready replicas of each workload, and the workloads whose budgets blocked a drain or whose rollout is stuck.
    ``refusals`` has the reasons why pods of a workload were not created or scheduled."""

    ready: Counter[str]
    blocked: set[str] = field(default_factory=set)
    refusals: dict[str, set[str]] = field(default_factory=dict)


class LiveSetUp:
    """With ``skip_grace_period``, a silenced node and its pods are marked as not ready at once, as the node controller
    would after the grace period. That period can then be so long that a busy machine loses no node by accident."""

    def __init__(
        self, setup: SetUp, client: Client, faults: Faults, *, skip_grace_period: bool = False
    ) -> None:
        self._skip_grace_period = skip_grace_period
        self.setup, self._client, self._faults, self._namespace = (
            setup,
            client,
            faults,
            setup.namespace,
        )
        self._pods, self._nodes = client.resource("v1", "Pod"), client.resource("v1", "Node")
        self._workloads = {
            name_of(obj): obj for obj in setup.objects if obj["kind"] in {*OWNERS} - {"Pod", "Job"}
        }
        self._replicas = {
            name: obj["spec"].get("replicas", len(setup.nodes))
            for name, obj in self._workloads.items()
        }
        self._refusals: defaultdict[str, set[str]] = defaultdict(set)
        self._rolling: list[str] = []
        self._lost: Sequence[str] = ()
        self._cordoned: Sequence[str] = ()
        self._quota: int | None = None

    def install(self) -> None:
        objects = [obj for obj in self.setup.objects if obj["kind"] not in {"Pod", "Job"}]
        created = create(self._client, [manifest("v1", "Namespace", self._namespace), *objects])
        self._workloads |= {name_of(obj): obj for obj in created if obj["kind"] in CUSTOM_OWNERS}
        claims = self._client.resource("v1", "PersistentVolumeClaim")
        self._wait(
            "claims are bound",
            lambda: all(c["status"]["phase"] == "Bound" for c in claims.list(self._namespace)),
        )

    def prepare(self) -> Counter[str]:
        """Undoes the last fault, scales each workload down to the pods that can run, and returns their numbers."""
        self.heal()
        self._client.resource("v1", "ResourceQuota").delete(
            "pods", self._namespace, missing_ok=True
        )
        self._quota = None
        bare = (obj for obj in self.setup.objects if obj["kind"] == "Pod")
        for pod in bare:
            if not self._pods.find(name_of(pod), self._namespace):
                self._wait(
                    "the deleted quota has no effect",
                    lambda pod=pod: self._create_within_quota(pod),
                )
        for job in (obj for obj in self.setup.objects if obj["kind"] == "Job"):
            self._wait("the Job has a pod", lambda job=job: self._run_again(job))
        ready = self._settle()
        while short := {
            _workload(pod) for pod in self._pods.list(self._namespace, fields="spec.nodeName=")
        }:
            for name in short:
                self._replicas[name] = min(ready[name], self._replicas[name] - 1)
                self._patch(name, {"spec": {"replicas": self._replicas[name]}})
            ready = self._settle()
        ready = self._settle()  # the scheduler may have placed a Pending pod since
        if self.setup.spare_quota is not None:
            self._quota = max(0, ready.total() + self.setup.spare_quota)
            spec = {"hard": {"pods": str(self._quota)}}
            create(
                self._client,
                [manifest("v1", "ResourceQuota", f"{self._namespace}/pods", spec=spec)],
            )
        self._wait("the budgets count the current pods", self._budgets_are_current)
        self._refusals = defaultdict(set)
        return ready

    def heal(self) -> None:
        self._cordon(())
        for node in self._lost:
            self._wait(
                "the out-of-service taint is removed", lambda node=node: self._fence(node, on=False)
            )
            self._faults.resume_heartbeat(node)
        self._wait("the nodes are back", lambda: not any(map(self._system_taints, self._lost)))
        self._lost = ()

    def lose(self, nodes: Sequence[str]) -> Observation:
        self._lost = nodes
        for node in nodes:
            self._faults.stop_heartbeat(node)
        if self._skip_grace_period:
            self._mark_not_ready(nodes)
        self._wait(
            "the nodes are tainted",
            lambda: all((_UNREACHABLE, "NoExecute") in self._system_taints(n) for n in nodes),
        )
        for node in nodes:
            self._wait("the node is out of service", lambda node=node: self._fence(node, on=True))
        return Observation(self._settle(), refusals=self._refusals)

    def drain(self, nodes: Sequence[str]) -> Observation:
        self._cordon(nodes)
        blocked = {name for node in nodes for name in self._evict_all(node)}
        return Observation(self._settle(), blocked, self._refusals)

    def upgrade(self, nodes: Sequence[str]) -> Observation:
        result = Observation(Counter(), refusals=self._refusals)
        for node in nodes:
            self._cordon([node])
            result.blocked |= self._evict_all(node)
            self._cordon(())
            result.ready = self._settle()
        return result

    def roll_out(self, _: Sequence[str] = ()) -> Observation:
        """Restarts each Deployment and StatefulSet. `prepare` cannot undo that."""
        self._rolling = [name_of(obj) for obj in self.setup.rolling]
        for name in self._rolling:
            self._patch(name, RESTART)
        ready, pods = self._settle(), self._pods.list(self._namespace)
        updated = Counter(_workload(pod) for pod in pods if _is_updated(pod) and is_ready(pod))
        return Observation(
            ready, {n for n in self._rolling if updated[n] < self._replicas[n]}, self._refusals
        )

    def _run_again(self, job: Object) -> bool:
        """Replaces a Job that has failed. Returns whether it has a pod."""
        jobs, name = self._client.resource("batch/v1", "Job"), name_of(job)
        if not (current := jobs.find(name, self._namespace)):
            create(self._client, [job])
        elif condition(current, "Failed").get("status") == "True":
            jobs.delete(name, self._namespace, missing_ok=True)
        return any(
            _workload(pod) == name and not is_being_deleted(pod)
            for pod in self._pods.list(self._namespace)
        )

    def _mark_not_ready(self, nodes: Sequence[str]) -> None:
        options = {
            "subresource": "status",
            "content_type": "application/strategic-merge-patch+json",
        }
        unready, unknown = (
            {"status": {"conditions": [{"type": "Ready", "status": s}]}}
            for s in ("False", "Unknown")
        )
        for pod in self._pods.list(self._namespace):
            if pod["spec"].get("nodeName") in nodes:
                self._pods.patch(name_of(pod), unready, self._namespace, **options)
        for node in nodes:
            self._nodes.patch(node, unknown, **options)

    def _evict_all(self, node: str) -> set[str]:
        """Like ``kubectl drain --force --ignore-daemonsets``, but gives up once the cluster is at rest and refuses
        every eviction."""
        pods = self._pods.list(self._namespace, fields=f"spec.nodeName={node}")
        remaining = [pod for pod in pods if self._kind(_workload(pod)) != "DaemonSet"]
        while remaining:
            self._wait("the budgets count the current pods", self._budgets_are_current)
            refused = {pod["metadata"]["uid"] for pod in remaining if not self._evict(pod)}
            if len(refused) == len(remaining):
                break
            self._settle()
            remaining = [
                pod for pod in self._pods.list(self._namespace) if pod["metadata"]["uid"] in refused
            ]
        return set(map(_workload, remaining))

    def _evict(self, pod: Object) -> bool:
        path = self._pods.kind.path(self._namespace, name_of(pod), "eviction")
        try:
            self._client.request("POST", path, body=manifest("policy/v1", "Eviction", name_of(pod)))
        except ApiError as error:
            if "budget" in error.message.lower():
                return False
            if error.status != 404:  # it was preempted meanwhile
                raise
        return True

    def _budgets_are_current(self) -> bool:
        ready = Counter(map(_workload, filter(is_ready, self._pods.list(self._namespace))))
        budgets, stale = self._client.resource("policy/v1", "PodDisruptionBudget"), []
        for budget in budgets.list(self._namespace):
            name, status = budget["spec"]["selector"]["matchLabels"]["app"], budget["status"]
            expected = {"currentHealthy": ready[name], "disruptedPods": None}
            if status.get("disruptedPods"):
                # The evicted pods are gone. If one was replaced under its name at once, the entry stays for 2 minutes.
                budgets.patch(
                    name_of(budget), _NONE_DISRUPTED, self._namespace, subresource="status"
                )
            if ready[name] and not isinstance(budget["spec"].get("minAvailable"), int):
                if self._kind(name) in _UNCOUNTABLE:
                    assert condition(budget, "DisruptionAllowed").get("reason") == "SyncFailed", (
                        status
                    )
                    continue
                # A pod without an owner is not counted.
                expected["expectedPods"] = self._replicas.get(name, 0)
            if {key: status.get(key) for key in expected} != expected:
                # When a pod with two budgets changes, the controller updates only one of them.
                stale.append(budgets.patch(name_of(budget), _resync(), self._namespace)["status"])
        assert not stale, stale
        return True

    def _settle(self) -> Counter[str]:
        """Waits until nothing more will change, and counts the ready pods. An unschedulable pod may only be in the
        scheduler's backoff, so it is deleted: the state is final if its successor is unschedulable too."""
        previous = None
        for _ in range(50):
            pods = eventually(
                self._pods_at_rest,
                accept=lambda _: True,
                what=f"{self._namespace} is at rest",
                timeout=TIMEOUT,
                interval=0.15,
            )
            bound = {pod["metadata"]["uid"]: pod for pod in pods if pod["spec"].get("nodeName")}
            if len(bound) == len(pods) or bound.keys() == previous:
                self._record_refusals(pods)
                return Counter(
                    _workload(pod)
                    for pod in bound.values()
                    if pod["spec"]["nodeName"] not in self._lost
                )
            previous = bound.keys()
            for pod in pods:
                if pod["metadata"]["uid"] not in bound:
                    self._pods.delete(name_of(pod), self._namespace, missing_ok=True)
        raise AssertionError(f"the pods of {self._namespace} keep moving")

    def _record_refusals(self, pods: list[Object]) -> None:
        for pod in (pod for pod in pods if not pod["spec"].get("nodeName")):
            self._refusals[_workload(pod)].add(
                condition(pod, "PodScheduled")["message"].partition("preemption:")[0]
            )
        if self._quota is not None and len(pods) >= self._quota:
            counts = Counter(map(_workload, pods))
            for name in (
                n for n in self._workloads if counts[n] < self._replicas[n] or n in self._rolling
            ):
                self._refusals[name].add(QUOTA)

    def _pods_at_rest(self) -> list[Object]:
        pods = self._pods.list(self._namespace)
        for pod in pods:
            name, node = name_of(pod), pod["spec"].get("nodeName")
            assert not is_being_deleted(pod), f"{name} is terminating"
            if node in self._lost:
                limits = (
                    t.get("tolerationSeconds")
                    for t in pod["spec"]["tolerations"]
                    if t.get("key") == _UNREACHABLE
                )
                assert not any(limits), f"{name} is yet to be evicted"
            elif node:
                assert is_ready(pod), f"{name} is starting"
            else:
                assert condition(pod, "PodScheduled").get("reason") == "Unschedulable", (
                    f"{name} is being scheduled"
                )
                assert not pod["status"].get("nominatedNodeName"), f"{name} is preempting"
        is_full = self._quota is not None and len(pods) >= self._quota
        for name, obj in self._workloads.items():
            own = [pod for pod in pods if _workload(pod) == name]
            if not self._is_reconciled(name, own, is_full=is_full):
                if obj["kind"] in CUSTOM_OWNERS:
                    create(
                        self._client, [_member(obj) for _ in range(self._replicas[name] - len(own))]
                    )
                elif self.setup.spare_quota is not None:
                    # ends the controller's backoff after a rejection.
                    self._patch(name, _resync())
                raise AssertionError(f"{name} is being scaled or updated")
        return pods

    def _is_reconciled(self, name: str, pods: list[Object], *, is_full: bool) -> bool:
        obj, replicas = self._workloads[name], self._replicas[name]
        if name in self._rolling and obj["kind"] == "Deployment":
            return not can_progress(obj, replicas, pods, is_full=is_full)
        if name in self._rolling and sum(map(is_ready, pods)) == replicas:
            return all(map(_is_updated, pods))
        if is_full:
            return True
        if self._workloads[name]["spec"].get("podManagementPolicy") == "OrderedReady":
            by_name = {name_of(pod): pod for pod in pods}
            for ordinal in range(self._replicas[name]):
                if not is_ready(pod := by_name.get(f"{name}-{ordinal}", {})):
                    return bool(pod)  # the controller waits for this pod
        return len(pods) == self._replicas[name]

    def _create_within_quota(self, pod: Object) -> bool:
        try:
            return bool(create(self._client, [pod]))
        except ApiError as error:
            if "quota" not in error.message:
                raise
            return False

    def _cordon(self, nodes: Sequence[str]) -> None:
        """Uncordons the other nodes."""
        changed, self._cordoned = {*nodes, *self._cordoned}, nodes
        for node in changed:
            self._nodes.patch(node, {"spec": {"unschedulable": node in nodes}})
        self._wait(
            "taints follow the cordons",
            lambda: set(filter(self._system_taints, changed)) == {*nodes},
        )

    def _fence(self, name: str, *, on: bool) -> Object:
        node = self._nodes.get(name)
        taints = [
            taint
            for taint in node["spec"].get("taints") or []
            if taint["key"] != _OUT_OF_SERVICE["key"]
        ]
        metadata = {"resourceVersion": node["metadata"]["resourceVersion"]}
        return self._nodes.patch(
            name, {"metadata": metadata, "spec": {"taints": taints + [_OUT_OF_SERVICE] * on}}
        )

    def _system_taints(self, node: str) -> set[tuple[str, str]]:
        taints = self._nodes.get(node)["spec"].get("taints") or []
        return {
            (taint["key"], taint["effect"])
            for taint in taints
            if taint["key"].startswith("node.kubernetes.io/")
        }

    def _patch(self, workload: str, patch: Object) -> None:
        obj = self._workloads[workload]
        self._client.resource(obj["apiVersion"], obj["kind"]).patch(
            workload, patch, self._namespace
        )

    def _kind(self, workload: str) -> str:
        return self.setup.traits[workload][0]

    def _wait(self, expectation: str, probe: Callable[[], object]) -> None:
        eventually(probe, what=f"{self._namespace}: {expectation}", timeout=TIMEOUT)


def can_progress(deployment: Object, replicas: int, pods: list[Object], *, is_full: bool) -> bool:
    """Whether the Deployment controller may still create a new pod or delete an old one (``rolloutRolling``)."""
    defaults = {"maxSurge": math.ceil(replicas / 4), "maxUnavailable": replicas // 4}
    limits, new = (
        deployment["spec"].get("strategy", {}).get("rollingUpdate", defaults),
        sum(map(_is_updated, pods)),
    )
    can_create = new < replicas and len(pods) < replicas + limits["maxSurge"] and not is_full
    return can_create or (
        new < len(pods) and sum(map(is_ready, pods)) > replicas - limits["maxUnavailable"]
    )


def _is_updated(pod: Object) -> bool:
    return (
        RESTART["spec"]["template"]["metadata"]["annotations"].items()
        <= annotations_of(pod).items()
    )


def _member(owner: Object) -> Object:
    """A new pod of a custom owner."""
    template, path = (
        owner["spec"]["member"],
        f"{owner['metadata']['namespace']}/{nonce(name_of(owner))}",
    )
    return owned_by(owner, manifest("v1", "Pod", path, labels_of(template), spec=template["spec"]))


def _workload(pod: Object) -> str:
    return labels_of(pod)["app"]


def _resync() -> Object:
    """A patch that makes a controller look at an object again."""
    return {"metadata": {"annotations": {"resync": nonce("at")}}}
