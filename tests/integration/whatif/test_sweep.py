"""Each cause and condition of the sweep, on a real scheduler. Every case has its own namespace and nodes."""

from __future__ import annotations

import copy
import re
import threading
from contextlib import closing
from dataclasses import replace
from unittest.mock import Mock

import pytest

from pytest_k8sha.clusters.kube.etcd import Etcd
from pytest_k8sha.clusters.providers.local.commands import SCHEDULER
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.whatif import findings, verdicts
from pytest_k8sha.whatif.drains import Drain
from pytest_k8sha.whatif.outcomes import Scenario
from pytest_k8sha.whatif.placement import Placement
from pytest_k8sha.whatif.replicas import Replica
from pytest_k8sha.whatif.sweep import Sweep, rehearse

READY = [{"type": "Ready", "status": "True"}]
SNAPSHOT = ClusterSnapshot("source", "v1.34.3", "2026-01-01T00:00:00Z", {"secrets": []})


def add(api_version, kind, name, namespace="", metadata=(), **fields):
    plural = kind.lower().replace("class", "classe").removesuffix("y") + (
        "ies" if kind.endswith("y") else "s"
    )
    resource = f"{plural}.{api_version.rpartition('/')[0]}".rstrip(".")
    metadata = {
        "name": name,
        "namespace": namespace,
        "uid": f"{kind}-{namespace}-{name}",
        **dict(metadata),
    }
    obj = {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}
    SNAPSHOT.objects.setdefault(resource, []).append(obj)
    return {
        "apiVersion": api_version,
        "kind": kind,
        "name": name,
        "uid": metadata["uid"],
        "controller": True,
    }


class Case:
    """Nodes NAME-0, NAME-1 and so on with 4 CPUs, one in each of ``zones``."""

    def __init__(self, name, zones="abc", labels=()):
        self.name = name
        add("v1", "Namespace", name, metadata={"labels": dict(labels)})
        add("v1", "ServiceAccount", "default", name)
        for index, zone in enumerate(zones):
            node = {"labels": {"pool": name, ZONE: f"{name}-{zone}", HOSTNAME: f"{name}-{index}"}}
            status = {"allocatable": {"cpu": "4", "pods": "20"}, "conditions": READY}
            add("v1", "Node", f"{name}-{index}", metadata=node, spec={}, status=status)

    def run(self, nodes, name="app", kind="ReplicaSet", cpu="1", zonal=False, **spec):
        labels, container = {"app": name, "component": name}, {"name": "app", "image": "app:1"}
        container["resources"] = {"requests": {"cpu": cpu}}
        spec = {"nodeSelector": {"pool": self.name}, "containers": [container], **spec}
        template = {"metadata": {"labels": labels}, "spec": spec}
        declared = {
            "replicas": len(nodes),
            "selector": {"matchLabels": labels},
            "template": template,
        }
        if kind.endswith("Set"):
            owners = [add("apps/v1", kind, name, self.name, spec=declared)]
        else:
            api_version = {"Node": "v1", "InstanceManager": "longhorn.io/v1beta2"}.get(
                kind, "example.com/v1"
            )
            owners = [
                {
                    "apiVersion": api_version,
                    "kind": kind,
                    "name": name,
                    "uid": self.name,
                    "controller": True,
                }
            ]
        for index, node in enumerate(nodes):
            placed = {**spec, "nodeName": f"{self.name}-{node}"} | (
                self.volume(index, node) if zonal else {}
            )
            metadata = {"labels": labels, "ownerReferences": owners if kind else []}
            status = {"phase": "Running", "conditions": READY}
            add("v1", "Pod", f"{name}-{index}", self.name, metadata, spec=placed, status=status)
        return self

    def volume(self, index, node):
        name = f"{self.name}-{index}"
        term = {
            "matchExpressions": [
                {"key": ZONE, "operator": "In", "values": [f"{self.name}-{'abc'[node]}"]}
            ]
        }
        add(
            "v1",
            "PersistentVolume",
            name,
            spec={"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}},
        )
        bound = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
        add("v1", "PersistentVolumeClaim", name, self.name, bound, spec={"volumeName": name})
        return {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]}

    def budget(self, name="app", **spec):
        spec["selector"] = {"matchLabels": {"app": "app"}}
        add("policy/v1", "PodDisruptionBudget", name, self.name, {"generation": 1}, spec=spec)
        return self

    def webhook(self, *excluded):
        add("v1", "Service", "hook", self.name, spec={"selector": {"app": "hook"}})
        webhook = {
            "name": "hook.example.com",
            "clientConfig": {"service": {"name": "hook", "namespace": self.name}},
            "rules": [{"apiGroups": [""], "operations": ["CREATE"], "resources": ["pods"]}],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": self.name}},
            "objectSelector": {
                "matchExpressions": [{"key": "app", "operator": "NotIn", "values": [*excluded]}]
            },
        }
        add(ADMISSION, "ValidatingWebhookConfiguration", self.name, webhooks=[webhook])
        return self.run([0], "hook")


ADMISSION = "admissionregistration.k8s.io/v1"
SELF = {"labelSelector": {"matchLabels": {"app": "app"}}}
SPREAD = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule", **SELF}
APART = {
    "podAntiAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": HOSTNAME, **SELF}]
    }
}
RESTRICTED = {"pod-security.kubernetes.io/enforce": "restricted"}

Case("roomy").run([0, 1, 2]).budget(maxUnavailable=1)
Case("colocated").run([0, 0]).budget(minAvailable=1)
Case("zonal").run([0, 0, 0], kind="StatefulSet", zonal=True)
Case("replicated").run([0, 1, 2], kind="StatefulSet", zonal=True).budget(maxUnavailable=1)
Case("fenced").run([0], kind="StatefulSet")
Case("operated").run([0], kind="Database")
Case("custom").run([0], schedulerName="other")
Case("spread").run([0, 1, 2], topologySpreadConstraints=[SPREAD])
Case("honor").run([0, 1, 2], topologySpreadConstraints=[{**SPREAD, "nodeTaintsPolicy": "Honor"}])
Case("apart").run([0, 1, 2], affinity=APART)
Case("full", "aabc").run([0, 1, 2, 3], cpu="3")
Case("tight", "ab").run([0, 0, 1, 1], cpu="2").budget(maxUnavailable=1)
Case("rivals", "ab").run([0], cpu="2").run([0], "rival", cpu="2").run([1], "resident", cpu="2")
Case("autoscaled", "ab").run([0, 1], cpu="3")
add(
    "karpenter.sh/v1",
    "NodePool",
    "pool",
    spec={"template": {"metadata": {"labels": {"pool": "autoscaled"}}}},
)
Case("local", "ab").run([1], cpu="3", zonal=True).run(
    [0], "urgent", cpu="3", priorityClassName="urgent", priority=10
)
ON_ITS_NODE = {"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": ["local-1"]}]}
SNAPSHOT["persistentvolumes"][-1]["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"] = [
    ON_ITS_NODE
]
add(
    "karpenter.sh/v1",
    "NodePool",
    "local",
    spec={"template": {"metadata": {"labels": {"pool": "local"}}}},
)
Case("preempted", "ab").run([1], cpu="3").run(
    [0], "urgent", cpu="3", priorityClassName="urgent", priority=10
)
add("scheduling.k8s.io/v1", "PriorityClass", "urgent", value=10)
URGENT = {"priorityClassName": "urgent", "priority": 10}
Case("victims").run([1], cpu="3").run([2], "peer", cpu="3").run([0], "new", cpu="3", **URGENT).run(
    [1], "safe", **URGENT
)
Case("bare").run([0], kind="")
Case("tolerant").run([0], tolerations=[{"operator": "Exists"}])
Case("restricted", labels=RESTRICTED).run([0, 1, 2]).budget(maxUnavailable=1)
Case("secret").run(
    [0, 1, 2],
    containers=[{"name": "app", "image": "app:1", "envFrom": [{"secretRef": {"name": "key"}}]}],
)
Case("quota").run([0, 0, 1, 2])
LOWERED = {"hard": {"pods": "3"}}
add(
    "v1",
    "ResourceQuota",
    "lowered",
    "quota",
    spec=LOWERED,
    status={**LOWERED, "used": {"pods": "4"}},
)
Case("race").run([0, 1]).run([0, 2], "rival")
add(
    "v1",
    "ResourceQuota",
    "lowered",
    "race",
    spec=LOWERED,
    status={**LOWERED, "used": {"pods": "4"}},
)
Case("counted").run([0, 1, 2]).run([0], "tolerant", tolerations=[{"operator": "Exists"}])
add(
    "v1",
    "ResourceQuota",
    "lowered",
    "counted",
    spec=LOWERED,
    status={**LOWERED, "used": {"pods": "4"}},
)
Case("policy").run([0, 1, 2])
RULE = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
DENY = {
    "matchConstraints": {"resourceRules": [RULE]},
    "validations": [{"expression": "request.namespace != 'policy'"}],
}
add(ADMISSION, "ValidatingAdmissionPolicy", "deny", spec=DENY)
add(
    ADMISSION,
    "ValidatingAdmissionPolicyBinding",
    "deny",
    spec={"policyName": "deny", "validationActions": ["Deny"]},
)
Case("deadlock").run([0, 1, 2]).webhook()
Case("excluded").run([0, 1, 2]).webhook("hook")
Case("etcd").run([0]).run([0, 1], "etcd", kind="Node")
Case("strict").run([1, 2]).budget(minAvailable=2)
Case("twice").run([1, 2]).budget(minAvailable=1).budget("second", minAvailable=1)
Case("disk", "aa").run([0], zonal=True)
Case("paused", "aaaa").run([0])
Case("named").run([0], nodeName="named-0")
Case("degraded").run([1, 0, 2], kind="StatefulSet", zonal=True)
SNAPSHOT["pods"][-1]["status"] = {"phase": "Running"}
Case("ordered").run([1, 0, 2], kind="StatefulSet")
SNAPSHOT["pods"][-3]["status"] = {"phase": "Running"}
Case("outdated").run([0, 1, 2], kind="StatefulSet")
SNAPSHOT["statefulsets.apps"][-1]["status"] = {"updateRevision": "next"}
SNAPSHOT["statefulsets.apps"][-1]["spec"]["template"]["spec"]["serviceAccountName"] = "absent"
Case("gke").run([0], schedulerName="gke.io/optimize-utilization-scheduler")
Case("fargate").run([0], schedulerName="fargate-scheduler")
Case("agents").run([0, 1, 2], kind="InstanceManager").budget(minAvailable=3)
Case("reserved", "ab").run([0], cpu="3").run(
    [1], "placeholder", cpu="3", priorityClassName="spare", priority=-1
)
add("scheduling.k8s.io/v1", "PriorityClass", "spare", value=-1)
Case("kafka").run([0, 1, 2]).budget(minAvailable=3)
KAFKA = {
    "apiVersion": "kafka.strimzi.io/v1beta2",
    "kind": "Kafka",
    "name": "app",
    "uid": "kafka",
    "controller": True,
}
SNAPSHOT["poddisruptionbudgets.policy"][-1]["metadata"]["ownerReferences"] = [KAFKA]
Case("annotated").run([0], kind="").run([0], "replicated")
for annotated in SNAPSHOT["pods"][-2:]:
    annotated["metadata"]["annotations"] = {
        "cluster-autoscaler.kubernetes.io/daemonset-pod": "true"
    }
Case("openshift-guarded").run([0, 1, 2], "guard", kind="").budget(minAvailable=2)
SNAPSHOT["poddisruptionbudgets.policy"][-1]["spec"]["selector"] = {"matchLabels": {"app": "guard"}}
Case("imitation").run([0], "guard", kind="")
Case("finished").run([0, 1, 2]).budget(maxUnavailable=1)
FINISHED = {
    "labels": {"app": "app"},
    "ownerReferences": [add("batch/v1", "Job", "cleanup", "finished", spec={})],
}
add(
    "v1",
    "Pod",
    "cleanup",
    "finished",
    FINISHED,
    spec=SNAPSHOT["pods"][-1]["spec"],
    status={"phase": "Succeeded"},
)
NOT_COUNTED = {
    "type": "DisruptionAllowed",
    "status": "False",
    "reason": "SyncFailed",
    "message": "redacted",
}
NOT_COUNTED["lastTransitionTime"] = SNAPSHOT.taken
SNAPSHOT["poddisruptionbudgets.policy"][-1]["status"] = {"conditions": [NOT_COUNTED]}
Case("equal", "aab").run([0, 1, 2])
HOST_PORT = {"containerPort": 9000, "hostPort": 9000}
Case("port", "a").run([0], containers=[{"name": "app", "image": "app:1", "ports": [HOST_PORT]}])


def to_own_pods(rule, key):
    return {
        rule: {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": key, **SELF}]}
    }


def with_quota(case, resource, limit):
    Case(case, "ab").run([0])
    spec = {"hard": {resource: limit}}
    add("v1", "ResourceQuota", "pods", case, spec=spec, status={**spec, "used": {resource: "1"}})


with_quota("full-object-count", "count/pods", "1")
with_quota("spare-object-count", "count/pods", "2")
with_quota("full-pod-count", "pods", "1")
Case("same-node", "ab").run([0], affinity=to_own_pods("podAffinity", HOSTNAME))
Case("same-zone", "aa").run([0], affinity=to_own_pods("podAffinity", ZONE))
Case("no-other-zone", "aa").run([0], affinity=to_own_pods("podAntiAffinity", ZONE))
Case("other-zone", "aab").run([0], affinity=to_own_pods("podAntiAffinity", ZONE))


@pytest.fixture(scope="module")
def journal(tmp_path_factory):
    journal = Journal(tmp_path_factory.mktemp("run") / "journal.jsonl", run="test", label="test")
    yield journal
    journal.close(clean=True)


@pytest.fixture(scope="module")
def sweep(journal):
    with closing(Sweep(SNAPSHOT, journal)) as opened:
        yield opened


def run(sweep, action, label, value):
    nodes = [node["metadata"] for node in SNAPSHOT["nodes"]]
    return sweep.run(
        Scenario(action, value, tuple(n["name"] for n in nodes if n["labels"][label] == value))
    )


def app(outcome):
    return next(effect for name, effect in outcome.effects.items() if "/app" in name)


@pytest.mark.parametrize(
    ("case", "after", "cause", "verdict"),
    [
        ("roomy", 3, None, "passed"),
        ("colocated", 2, None, "failed"),
        ("zonal", 0, "volume-topology", "failed"),
        ("replicated", 2, "volume-topology", "passed"),
        ("fenced", 1, None, "inconclusive"),
        ("operated", 1, None, "inconclusive"),
        ("custom", 1, None, "inconclusive"),
        ("gke", 1, None, "passed"),
        ("spread", 2, "topology-spread", "passed"),
        ("honor", 3, None, "passed"),
        ("apart", 2, "pod-anti-affinity", "passed"),
        ("full", 2, "insufficient-capacity", "failed"),
        ("autoscaled", 1, "insufficient-capacity", "inconclusive"),
        ("local", 0, "insufficient-capacity", "failed"),
        ("preempted", 0, "insufficient-capacity", "failed"),
        ("bare", 0, "no-controller", "failed"),
        ("tolerant", 0, "tolerates-lost-node", "failed"),
        ("restricted", 2, "rejected", "failed"),
        ("policy", 2, "rejected", "failed"),
        ("secret", 2, "missing-reference", "failed"),
        ("quota", 3, "quota", "failed"),
        ("counted", 2, "quota", "failed"),
        ("degraded", 1, "volume-topology", "inconclusive"),
        ("ordered", 1, "ordered-start", "failed"),
        ("outdated", 2, "rejected", "failed"),
        ("deadlock", 2, "webhook-unavailable", "failed"),
        ("excluded", 3, None, "passed"),
        ("etcd", 0, "control-plane", "failed"),
    ],
)
def test_the_loss_of_a_zone(sweep, case, after, cause, verdict):
    effect = app(run(sweep, "lose", ZONE, f"{case}-a"))
    assert (effect.after, effect.cause and effect.cause.code, verdicts.verdict_of(effect)) == (
        after,
        cause,
        verdict,
    )


@pytest.mark.parametrize("case", ["full-object-count", "same-node", "no-other-zone"])
def test_a_replacement_that_the_terminating_pod_blocks_does_not_pass(sweep, case):
    effect = app(run(sweep, "lose", HOSTNAME, f"{case}-0"))

    assert verdicts.verdict_of(effect) == "inconclusive"
    assert verdicts.code_of(effect) == "waits-for-lost-node"


@pytest.mark.parametrize(
    "case", ["spare-object-count", "full-pod-count", "same-zone", "other-zone"]
)
def test_a_replacement_that_fits_beside_the_terminating_pod_passes(sweep, case):
    effect = app(run(sweep, "lose", HOSTNAME, f"{case}-0"))

    assert verdicts.verdict_of(effect) == "passed"


def test_the_missing_nodes_are_counted_and_removed_again(sweep):
    shortage = run(sweep, "lose", ZONE, "full-a").shortage
    assert (shortage.pods, shortage.resources, shortage.like) == (2, ("CPU",), ("full-2", "full-3"))
    assert run(sweep, "lose", ZONE, "full-b").shortage.pods == 1


def test_the_winner_of_a_competition_for_room_does_not_pass(sweep):
    effects = run(sweep, "lose", ZONE, "rivals-a").effects.values()
    assert sorted((e.after, e.order_dependent, verdicts.verdict_of(e)) for e in effects) == [
        (0, True, "failed"),
        (1, True, "failed"),
    ]


def test_a_workload_that_could_have_been_preempted_instead_does_not_pass(sweep):
    judge = Judge()
    findings.report(judge, [run(sweep, "lose", ZONE, "victims-a")], sweep.source.ready, ["victims"])
    by_name = {finding.subject.rpartition("/")[2]: finding.verdict for finding in judge.findings}
    assert ({by_name["app"], by_name["peer"]}, by_name["safe"]) == (
        {"failed", "inconclusive"},
        "passed",
    )


def test_the_winner_of_a_race_for_quota_does_not_pass(sweep):
    effects = run(sweep, "lose", ZONE, "race-a").effects.values()
    assert sorted((e.after, verdicts.verdict_of(e)) for e in effects) == [
        (1, "failed"),
        (2, "failed"),
    ]


def test_equivalent_nodes_share_a_trial(sweep):
    before = sweep.trials
    outcomes = [
        sweep.run(Scenario("lose", f"node equal-{index}", (f"equal-{index}",)))
        for index in range(3)
    ]
    assert sweep.trials - before == 2
    assert [outcome.scenario.nodes for outcome in outcomes] == [
        ("equal-0",),
        ("equal-1",),
        ("equal-2",),
    ]


@pytest.mark.parametrize(("case", "lowest"), [("roomy", 2), ("colocated", 1), ("replicated", 2)])
def test_an_upgrade_keeps_the_budget_and_ends_with_all_replicas(sweep, case, lowest):
    outcome = run(sweep, "upgrade", "pool", case)
    assert (outcome.blockers, app(outcome).lowest, app(outcome).after) == (
        [],
        lowest,
        app(outcome).before,
    )


@pytest.mark.parametrize(
    ("case", "node", "cause", "conditional"),
    [
        ("strict", 1, "eviction-blocked", False),
        ("twice", 1, "overlapping-budgets", False),
        ("restricted", 1, "replacement-not-ready", False),
        ("finished", 0, "budget-not-counted", False),
        ("tight", 0, "replacement-not-ready", True),
    ],
)
def test_an_upgrade_stops_at_a_budget(sweep, case, node, cause, conditional):
    (blocker,) = run(sweep, "upgrade", "pool", case).blockers
    assert (blocker.node, blocker.cause.code, bool(blocker.condition)) == (
        f"{case}-{node}",
        cause,
        conditional,
    )


@pytest.mark.parametrize("case", ["roomy", "colocated", "replicated", "restricted", "tight"])
def test_a_counted_budget_decides_as_the_eviction_api_does(sweep, case, monkeypatch):
    expected = run(sweep, "upgrade", "pool", case)

    budget = sweep.source.find("poddisruptionbudgets.policy", "app", case)
    spec = budget["spec"]
    allowed = spec.get("maxUnavailable") or app(expected).before - spec["minAvailable"]
    monkeypatch.setitem(budget, "status", {"disruptionsAllowed": allowed})
    monkeypatch.setattr(Placement, "_request_eviction", Mock(side_effect=AssertionError))

    counted = frozenset({f"PodDisruptionBudget {case}/app"})
    outcome = sweep.run(replace(expected.scenario, counted_budgets=counted))
    assert (outcome.blockers, outcome.effects) == (expected.blockers, expected.effects)


def test_an_upgrade_takes_down_a_workload_that_cannot_start_and_has_no_budget(sweep):
    assert app(run(sweep, "upgrade", "pool", "secret")).after == 0


def test_a_preempted_placeholder_is_no_loss(sweep):
    outcome = run(sweep, "lose", ZONE, "reserved-a")
    assert (list(outcome.effects.values()), app(outcome).after, outcome.shortage) == (
        [app(outcome)],
        1,
        None,
    )


@pytest.mark.parametrize("case", ["fargate", "agents"])
def test_pods_that_never_move_to_another_node_are_skipped(sweep, case):
    outcome = run(sweep, "drain", "pool", case)
    assert (outcome.effects, outcome.blockers) == ({}, [])
    assert sweep.source.by_node[f"{case}-0"][0].skip_reason


def test_the_daemonset_annotation_does_not_bind_the_pod_of_a_replica_set_to_its_node(sweep):
    assert list(run(sweep, "lose", ZONE, "annotated-a").effects) == [
        "ReplicaSet annotated/replicated"
    ]


def test_guard_pods_let_a_drain_take_one_node_at_a_time(sweep):
    upgrade, drain = (
        run(sweep, action, "pool", "openshift-guarded") for action in ("upgrade", "drain")
    )
    assert (upgrade.effects, upgrade.blockers) == ({}, [])
    assert [(b.node, b.cause.code) for b in drain.blockers] == [
        ("openshift-guarded-1", "replacement-not-ready")
    ]


def test_a_refusal_that_the_budget_does_not_explain_blocks_no_drain(sweep, monkeypatch):
    """The first eviction meets a status that the controller has not finished updating."""
    evict, refusals = Drain._evict, [False]
    monkeypatch.setattr(
        Drain, "_evict", lambda *arguments: refusals.pop() if refusals else evict(*arguments)
    )
    assert run(sweep, "upgrade", "pool", "openshift-guarded").blockers == []


def test_a_pod_named_guard_outside_openshift_is_lost_with_its_node(sweep):
    assert [
        effect.cause.code for effect in run(sweep, "lose", ZONE, "imitation-a").effects.values()
    ] == ["no-controller"]


def test_an_upgrade_continues_if_the_operator_of_a_budget_moves_its_pods(sweep):
    outcome = run(sweep, "upgrade", "pool", "kafka")
    assert ([blocker.handled for blocker in outcome.blockers], app(outcome).after) == ([True], 3)


def test_a_drained_pool_stays_cordoned(sweep):
    effect = app(run(sweep, "drain", "pool", "equal"))
    assert (effect.after, effect.cause.code) == (0, "node-affinity")


def test_a_pod_that_names_a_drained_node_does_not_recover(sweep):
    assert app(run(sweep, "drain", ZONE, "named-a")).after == 0
    assert app(run(sweep, "upgrade", "pool", "named")).after == 1


@pytest.mark.parametrize(
    ("case", "nodes", "verdict"),
    [("disk", 1, "inconclusive"), ("paused", 3, "inconclusive"), ("paused", 2, "passed")],
)
def test_a_recovery_that_needs_the_lost_nodes_removed_is_conditional(sweep, case, nodes, verdict):
    effect = app(
        sweep.run(Scenario("lose", case, tuple(f"{case}-{index}" for index in range(nodes))))
    )
    assert (effect.after, verdicts.verdict_of(effect)) == (1, verdict)


def test_a_drain_stores_no_event_and_waits_for_no_cache_or_single_write(sweep, monkeypatch):
    run(sweep, "lose", ZONE, "roomy-a")
    monkeypatch.setattr(Etcd, "ask", Mock(wraps=Etcd.ask))
    assert app(run(sweep, "drain", ZONE, "roomy-b")).after == 3
    metrics = sweep._placement.client.get("/metrics")
    stored = re.findall(
        r'^etcd_request_duration_seconds_count.*"(?:create|update)".*"(pods|events)"',
        metrics,
        re.MULTILINE,
    )
    awaited = re.findall(
        r"^apiserver_watch_cache_read_wait_seconds_count.*poddisruptionbudgets",
        metrics,
        re.MULTILINE,
    )
    assert ({*stored}, awaited, Etcd.ask.call_count) == ({"pods"}, [], 0)


@pytest.mark.parametrize("repetition", range(3))  # the scheduler takes the events in either order
def test_a_host_port_stays_taken_if_the_scheduler_lags(sweep, monkeypatch, repetition):
    """The scheduler receives the deletion of a Pending pod and the return of its node at the same time."""
    (holder,) = sweep.source.by_node["port-0"]
    thaw = threading.Timer(1, lambda: sweep._faults.thaw(SCHEDULER))

    with sweep.trial() as (placement, admission):
        manifest = admission.manifest(holder)
        placement.taint(["port-0"], {"key": "lost", "effect": "NoSchedule"})
        placement.delete([holder])

        def delete(replicas):
            if holder in placement.pods:
                sweep._faults.freeze(SCHEDULER)
                thaw.start()
            Placement.delete(placement, replicas)

        with monkeypatch.context() as patch:
            patch.setattr(placement, "delete", delete)
            assert holder in placement.schedule({holder: manifest})
    thaw.join(60)

    # The scheduler would free the port only after a failed binding, so one attempt might come too early.
    rival = Replica(manifest, "", holder.template)
    with sweep.trial() as (placement, _):
        refusals = [rival in placement.schedule({rival: manifest}) for _ in range(10)]
        placement.discard([rival])

    assert all(refusals)


def test_the_copy_has_no_pod_templates(sweep):
    run(sweep, "lose", ZONE, "roomy-a")
    replica_set = sweep._placement.client.resource("apps/v1", "ReplicaSet").get("app", "roomy")
    assert (
        replica_set["spec"]["replicas"],
        replica_set["spec"]["template"]["spec"].get("containers"),
    ) == (3, None)


def test_a_drain_with_unread_volumes_is_no_pass(journal):
    snapshot = ClusterSnapshot(
        "source", "v1.34.3", "", SNAPSHOT.objects, {"persistentvolumes": "forbidden"}
    )
    with pytest.raises(Inconclusive, match="persistentvolumes"):
        rehearse(snapshot, [Scenario("drain", "node zonal-0", ("zonal-0",))], journal)


def test_a_replacement_is_conditional_if_an_unknown_etcd_may_have_lost_its_quorum(journal):
    snapshot = copy.deepcopy(SNAPSHOT)
    snapshot.objects["pods"] = [
        pod for pod in snapshot["pods"] if pod["metadata"]["namespace"] == "gke"
    ]
    servers = {node["metadata"]["labels"][ZONE]: node["metadata"] for node in snapshot["nodes"]}
    for zone in "abc":
        servers[f"gke-{zone}"]["labels"]["node-role.kubernetes.io/control-plane"] = ""
    losses = [Scenario("lose", "servers", nodes) for nodes in (("gke-0",), ("gke-0", "gke-1"))]
    outcomes = rehearse(snapshot, losses, journal)
    assert all(outcome.control_plane_uncertainty for outcome in outcomes)
    assert [verdicts.verdict_of(app(outcome)) for outcome in outcomes] == ["passed", "inconclusive"]
