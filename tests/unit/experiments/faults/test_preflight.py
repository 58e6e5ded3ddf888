"""The preflight: choosing by a seed, and predicting what a fault would break."""

from __future__ import annotations

import os
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.experiments.faults import preflight
from pytest_k8sha.experiments.faults.engine import Candidates, Target
from pytest_k8sha.experiments.faults.engines.pods import PodsEngine
from pytest_k8sha.experiments.faults.selection import Choice, Pods
from pytest_k8sha.experiments.faults.spec import ExperimentSpec, experiment_spec


def pod(
    name: str, *, space: str = "shop", owner: str = "web", ready: bool = True, **more: Any
) -> dict[str, Any]:
    meta: dict[str, Any] = {
        "name": name,
        "namespace": space,
        "uid": f"uid-{space}-{name}",
        "labels": {"app": owner},
    }
    if owner:
        meta["ownerReferences"] = [{"kind": "ReplicaSet", "name": owner, "controller": True}]
    conditions = [{"type": "Ready", "status": "True" if ready else "False"}]
    return {"metadata": {**meta, **more}, "status": {"phase": "Running", "conditions": conditions}}


def budget(least: int | str, *, app: str = "web", expected: int = 3) -> dict[str, Any]:
    return {
        "metadata": {"name": app, "namespace": "shop"},
        "spec": {"minAvailable": least, "selector": {"matchLabels": {"app": app}}},
        "status": {"expectedPods": expected},
    }


def an_order(**spec: Any) -> ExperimentSpec:
    return experiment_spec("one", "delete", **{"pods": {"namespaces": ["shop"]}, **spec})


THREE = [pod("a"), pod("b"), pod("c")]


def test_a_budget_that_would_break_is_named() -> None:
    """Of three pods with a minimum of two, one may be hit and two may not."""
    assert preflight.pod_risks(THREE, [budget(2)], ["uid-shop-a"])["budget"] == []
    assert preflight.pod_risks(THREE, [budget(2)], ["uid-shop-a", "uid-shop-b"])["budget"] == [
        "PodDisruptionBudget shop/web (minAvailable: 2) needs 2 healthy, and 1 of 3 would remain"
    ]


def test_unready_pods_do_not_count_as_staying() -> None:
    """A pod that is not ready keeps no budget: hitting one of the two that are ready leaves one."""
    pods = [pod("a"), pod("b"), pod("c", ready=False)]
    assert preflight.pod_risks(pods, [budget(2)], ["uid-shop-a"])["budget"]


def test_a_name_is_meant_in_its_namespace() -> None:
    """Two namespaces with the same names: a pod that is named with its namespace is that one alone."""
    pods = [
        pod(name, space=space) for space in ("staging", "prod") for name in ("cart-0", "cart-1")
    ]
    spaces = ("staging", "prod")
    for names, count in (
        (("staging/cart-0", "prod/cart-1"), 2),
        (("cart-0",), 2),
        (("cart-0", "prod/cart-1"), 3),
    ):
        wanted = Pods(namespaces=spaces, names=names)
        assert len(preflight.fitting_pods(pods, wanted)) == count
    lost = Pods(namespaces=spaces, names=("prod/cart-2",))
    assert preflight.explain_no_match(lost, spaces, [], pods).startswith(
        "no such pod prod/cart-2; there are"
    )


def test_a_pod_that_is_named_and_not_there_is_missed() -> None:
    """An experiment that names two pods and hits one would make a service look better than it is."""
    there: Any = {"Pod": THREE, "PodDisruptionBudget": []}
    cluster: Any = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(list=lambda _: there[kind])
    )

    def unmatched(*names: str) -> list[str]:
        wanted, engine = (
            an_order(pods={"namespaces": ["shop"], "names": names}),
            PodsEngine(cluster),
        )
        return engine.risks(wanted, engine.resolve(wanted).targets)["empty"]

    assert unmatched("a", "shop/b") == unmatched() == []
    assert unmatched("a", "shop/z") == ["no matching pod is named shop/z"]


def test_a_budget_of_others_does_not_count() -> None:
    """A budget whose pods are not hit is not broken by the experiment, whatever its state."""
    pods = [*THREE, pod("d", owner="db", ready=False)]
    assert (
        preflight.pod_risks(pods, [budget(1, app="db", expected=1)], ["uid-shop-a"])["budget"] == []
    )


def test_the_last_ready_replica_is_an_outage() -> None:
    """Nothing left that serves is told for each workload, and for a pod without an owner."""
    pods = [pod("a"), pod("b", ready=False), pod("lone", owner="")]
    risks = preflight.pod_risks(pods, [], ["uid-shop-a", "uid-shop-lone"])["outage"]
    assert risks == [
        "none of 1 ready pods of pod shop/lone would remain",
        "none of 1 ready pods of ReplicaSet shop/web would remain",
    ]


def test_the_quorum_of_an_etcd_in_pods_is_predicted() -> None:
    """Of three members that kubeadm runs as pods one may go, and not two; a fault that hits other pods breaks no
    quorum."""
    labels = {"component": "etcd", "tier": "control-plane"}
    members = [pod(f"etcd-{n}", space="kube-system", owner="", labels=labels) for n in range(3)]
    hit = [p["metadata"]["uid"] for p in members]
    assert preflight.pod_risks([*members, *THREE], [], hit[:1])["quorum"] == []
    assert preflight.pod_risks([*members, *THREE], [], hit[:2])["quorum"] == [
        "1 of 3 etcd members would remain, but a quorum needs 2"
    ]
    assert preflight.pod_risks([*members, *THREE], [], ["uid-shop-a"])["quorum"] == []


@pytest.mark.parametrize(
    "space", ["kube-system", "kube-flannel", "calico-system", "chaos-mesh", "openshift-dns"]
)
def test_a_system_namespace_is_reported(space: str) -> None:
    """Pods that the cluster stands on are a risk of their own, in every namespace that the linter calls one."""
    pods = [pod("dns", space=space, owner="coredns"), pod("dns2", space=space, owner="coredns")]
    assert preflight.pod_risks(pods, [], [f"uid-{space}-dns"])["system"] == [
        f"pods in the namespace {space} would be affected"
    ]


def test_finished_and_leaving_pods_are_no_targets() -> None:
    """Pods that have succeeded, failed or are being deleted do not fit a selection."""
    gone = pod("gone", deletionTimestamp="2026-01-01T00:00:00Z")
    done = {**pod("done"), "status": {"phase": "Succeeded"}}
    found = preflight.fitting_pods(
        [*THREE, gone, done, pod("x", space="other")], Pods(namespaces=("shop",))
    )
    assert [p["metadata"]["name"] for p in found] == ["a", "b", "c"]


@pytest.mark.parametrize(
    ("members", "hit", "lost"),
    [(1, 1, True), (2, 1, True), (3, 1, False), (3, 2, True), (5, 2, False), (5, 3, True)],
)
def test_the_quorum_is_predicted(members: int, hit: int, lost: bool) -> None:
    """More than half of the members must stay; two members are worth no more than one."""
    assert (
        bool(preflight.member_risks("etcd", members, range(members), range(hit))["quorum"]) is lost
    )
    assert not preflight.member_risks("kube-apiserver", members, range(members), range(hit))[
        "quorum"
    ]


def test_a_member_that_is_down_already_counts() -> None:
    """One of three is down: the loss of a second one is the loss of the quorum."""
    assert preflight.member_risks("etcd", 3, [0, 2], [2])["quorum"] == [
        "1 of 3 etcd members would remain, but a quorum needs 2"
    ]


def test_a_pod_that_is_not_replaced_is_missed() -> None:
    """As many are wanted back as served before, of each owner by itself. An update of a Deployment is no loss, a Job
    that has done its work neither; a pod without an owner is missed by its own name."""
    alone, old = pod("alone", owner=""), {"labels": {"pod-template-hash": "1"}}
    done = pod("job-a", owner="job", ready=False)
    done["status"]["phase"] = "Succeeded"
    was = [
        alone,
        pod("a", owner="web-1", **old),
        pod("b", owner="web-1", **old),
        pod("c", owner="db"),
        done,
    ]
    new = {"labels": {"pod-template-hash": "2"}}
    now = [
        alone,
        pod("d", owner="web-2", **new),
        pod("e", owner="web-2", **new),
        pod("f", owner="db"),
        done,
    ]
    assert preflight.lost_replicas(preflight.serving(was), preflight.serving(now)) == ""
    now = [
        pod("d", owner="web-2", **new),
        pod("e", owner="web-2", ready=False, **new),
        pod("f", owner="db"),
        done,
    ]
    assert preflight.lost_replicas(preflight.serving(was), preflight.serving(now)) == (
        "Pod shop/alone has 0 ready, down from 1; ReplicaSet shop/web has 1 ready, down from 2"
    )


@pytest.mark.parametrize(
    ("metadata", "policy"),
    [({"deletionTimestamp": "2026-05-01T10:00:00Z"}, "Never"), ({}, "Always")],
)
def test_a_server_that_exited_cleanly_is_not_its_own_replacement(metadata, policy):
    stopped = {
        **pod("a", **metadata),
        "spec": {"restartPolicy": policy},
        "status": {"phase": "Succeeded"},
    }
    assert preflight.serving([stopped, pod("b")]) == {"ReplicaSet shop/web": 1}


def test_zero_targets_are_refused() -> None:
    """An experiment that hits nothing proves nothing."""
    with pytest.raises(
        preflight.Refused, match=r"zero targets: the selection matches none of 7 pods"
    ):
        preflight.plan(an_order(), Candidates((), 7, "pods"), {}, ())


def test_every_reason_is_reported_at_once_and_accepted_by_name() -> None:
    """Blast radius and risks are told together; what the order accepts by name passes, and is noted."""
    hit = (Target("Pod", "a", "shop"), Target("Pod", "b", "shop"))
    found = Candidates(hit, 3, "pods")
    risks = {"budget": ["one is broken"], "outage": ["nothing stays"], "quorum": []}
    with pytest.raises(preflight.Refused) as caught:
        preflight.plan(an_order(accept=["budget"]), found, risks, hit)
    assert [r.partition(" (")[0] for r in caught.value.reasons] == [
        "2 of 3 pods are 67 %, above the blast radius of 50%",
        "nothing stays",
    ]
    assert "accept: [outage]" in str(caught.value)
    made = preflight.plan(
        an_order(accept=["budget", "outage"], blastRadius="67%"), found, risks, hit
    )
    assert made.targets == hit
    assert made.notes["budget"] == "one is broken"


@given(
    names=st.sets(st.text("abc", min_size=1, max_size=4), min_size=1, max_size=30),
    percent=st.integers(1, 100),
    seed=st.integers(0, 10**6),
)
def test_a_seed_chooses_the_same_again(names: set[str], percent: int, seed: int) -> None:
    """The choice depends on the seed and the set alone, not on its order; a share is rounded up and never nothing."""
    targets = [Target("Pod", name) for name in names]
    choice = Choice.model_validate({"percent": f"{percent}%"})
    chosen = preflight.choose(targets, choice, seed)
    assert chosen == preflight.choose(sorted(targets, reverse=True), choice, seed)
    assert set(chosen) <= set(targets)
    assert len(chosen) == -(-len(names) * percent // 100)
    assert preflight.choose(targets, Choice(), seed) == tuple(sorted(targets))
    assert preflight.choose(targets, Choice(count=len(names) + 1), seed) == ()


def test_a_thousand_pods_are_judged_in_a_second() -> None:
    """Selection, choice and prediction over 1,000 pods and 100 budgets take far less than a second of the processor,
    however busy the machine is."""
    pods = [pod(f"p{n}", owner=f"app{n % 100}") for n in range(1000)]
    budgets = [budget(1, app=f"app{n}", expected=10) for n in range(100)]
    began = os.times().user
    wanted = Pods(namespaces=("shop",), count=30)
    chosen = preflight.choose(
        map(preflight.pod_target, preflight.fitting_pods(pods, wanted)), wanted, seed=1
    )
    risks = preflight.pod_risks(pods, budgets, [target.uid for target in chosen])
    assert len(chosen) == 30
    assert risks == {"budget": [], "quorum": [], "outage": [], "system": []}
    assert os.times().user - began < 1.0


def test_a_bare_pod_is_no_replica_of_another() -> None:
    """The loss of a pod without a controller has the same risk with and without an unrelated one."""
    database = pod("db", owner="")
    alone = preflight.pod_risks([database], [], ["uid-shop-db"])

    assert alone["outage"]
    assert preflight.pod_risks([database, pod("debug", owner="")], [], ["uid-shop-db"]) == alone
