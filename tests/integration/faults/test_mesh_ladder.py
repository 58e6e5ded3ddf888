"""The way back from experiments that do not go by themselves, on a real API server.

The kinds are those of Chaos Mesh, with no controller behind them: nobody takes a finalizer away, as where an apply
fails for ever. Its webhook is one that nothing answers, as while the controller is down.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

import pytest

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.clusters.kube.resources import Resource
from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.faults.probes.cluster_health import canary
from pytest_k8sha.rules.tenancy.tenant import Persona
from pytest_k8sha.systems.chaos_mesh import controller_lease, install
from pytest_k8sha.systems.chaos_mesh.forced_recovery import FAILED_INJECTION_TIMEOUTS as HOPELESS
from pytest_k8sha.systems.chaos_mesh.forced_recovery import (
    STEP_TIMEOUTS,
    ForcedRecovery,
    started,
    take_back,
)
from pytest_k8sha.systems.chaos_mesh.recovery_steps import NotUndone, RecoverySteps
from tests.conftest import KeptCluster
from tests.integration.helpers import mesh_kinds
from tests.integration.helpers.mesh_kinds import API_VERSION, controller, workload

FINALIZER = "chaos-mesh/records"


@pytest.fixture(scope="module")
def cluster(
    local_cluster: KeptCluster, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    with mesh_kinds.cluster_in(local_cluster, tmp_path_factory.mktemp("private")) as made:
        yield made


@pytest.fixture
def space(cluster: Cluster) -> Iterator[str]:
    name = cluster.create_namespace("ladder")
    yield name
    cluster.delete_namespace(name, wait=False)


def experiment(
    cluster: Cluster,
    space: str,
    *,
    finalizers: tuple[str, ...] = (FINALIZER,),
    kind: str = "NetworkChaos",
    hit: str = "",
) -> dict[str, Any]:
    """One that could not be injected; with ``hit``, one that was injected into that pod."""
    record: dict[str, Any] = {
        "id": f"{space}/web-0",
        "phase": "Not Injected/Wait",
        "injectedCount": 0,
    }
    record["events"] = [{"type": "Failed", "message": "unable to flush ip sets for pod web-0"}]
    if hit:
        record = {"id": f"{space}/{hit}/pause", "phase": "Injected", "injectedCount": 1}
    body = {
        "metadata": {"name": nonce("cut"), "finalizers": list(finalizers)},
        "spec": {"action": "partition"},
        "status": {"experiment": {"desiredPhase": "Run", "containerRecords": [record]}},
    }
    return cluster.resource(API_VERSION, kind).create(body, space)


def ladder(
    cluster: Cluster, made: dict[str, Any], *, wait: float = 0.1, tell: Any = None, **more: Any
) -> ForcedRecovery:
    meta = made["metadata"]
    given = {"uid": meta["uid"], "steps": RecoverySteps(tell, wait), **more}
    return ForcedRecovery(cluster.client, made["kind"], meta["namespace"], meta["name"], **given)


def found(cluster: Cluster, made: dict[str, Any]) -> dict[str, Any] | None:
    chaos: Resource = cluster.resource(API_VERSION, "NetworkChaos")
    return chaos.find(made["metadata"]["name"], made["metadata"]["namespace"])


def await_rights(cluster: Cluster, user: str, *rights: tuple[str, str, str]) -> None:
    """Until the API server has learned of the bindings: of verb, resource and namespace of Chaos Mesh's or the core."""
    who = Persona(cluster, "user", user=user)
    for verb, resource, space in rights:
        group = "chaos-mesh.org" if resource == "networkchaos" else ""
        may = partial(who.may, verb, group=group, resource=resource, namespace=space)
        eventually(may, what=f"{user} may {verb} {resource}", accept=lambda said: said[0])


def test_one_that_goes_by_itself_is_deleted_and_no_more(cluster: Cluster, space: str) -> None:
    """Where nothing holds the object the first rung is the last, and to climb again does nothing."""
    made = experiment(cluster, space, finalizers=())
    assert [rung.name for rung in ladder(cluster, made).force_recovery()] == ["delete"]
    assert found(cluster, made) is None
    again = ladder(cluster, made).force_recovery()
    assert [rung.said for rung in again] == ["it did not exist; gone"]


def test_one_that_hangs_is_climbed_to_the_top(cluster: Cluster, space: str) -> None:
    """Where nobody takes the finalizer away every rung is climbed in order, each is told while it happens with what the
    controller had said, and what the daemons work from loses this experiment's entries and keeps the others'."""
    made = experiment(cluster, space)
    mine, other = f"{space}/{made['metadata']['name']}", f"{space}/another"
    rules = [{"name": "a", "source": mine}, {"name": "b", "source": other}]
    pods = cluster.resource(API_VERSION, "PodNetworkChaos")
    pods.create(
        {"metadata": {"name": "web-0"}, "spec": {"iptables": rules, "ipsets": rules[1:]}}, space
    )
    messages: list[str] = []
    rungs = ladder(cluster, made, tell=lambda rung: messages.append(rung.name)).force_recovery()
    assert [rung.name for rung in rungs] == messages == ["delete", "touch", "finalizer", "sweep"]
    assert "unable to flush ip sets for pod web-0" in rungs[0].said
    assert all(rung.ended >= rung.began for rung in rungs)
    assert found(cluster, made) is None
    left = pods.get("web-0", space)["spec"]
    assert left == {"iptables": rules[1:], "ipsets": rules[1:]}


def test_another_object_of_the_same_name_is_let_be(cluster: Cluster, space: str) -> None:
    """An experiment is its uid: what was made under its name later is somebody else's."""
    made = experiment(cluster, space, finalizers=())
    rungs = ladder(cluster, made, uid="00000000-0000-0000-0000-000000000000").force_recovery()
    assert [rung.name for rung in rungs] == ["delete"]
    assert found(cluster, made) is not None


def test_one_that_cannot_be_injected_is_not_waited_for_long(cluster: Cluster, space: str) -> None:
    """Where the controller has said that it fails, the patience is the short one; where it said nothing, the long."""
    hopeless, silent = experiment(cluster, space), experiment(cluster, space)
    silent["status"]["experiment"]["containerRecords"][0]["events"] = []
    cluster.resource(API_VERSION, "NetworkChaos").replace(silent, space)
    short, long = (ladder(cluster, one, wait=0.2).force_recovery() for one in (hopeless, silent))
    took = [rungs[0].ended - rungs[0].began for rungs in (short, long)]
    assert took[0] >= HOPELESS["delete"] * 0.2
    assert took[1] >= STEP_TIMEOUTS["delete"] * 0.2


def test_what_a_schedule_has_started_is_climbed_for(cluster: Cluster, space: str) -> None:
    """Also when the schedule itself is gone: its name is in the owners of what it started, and is used once."""
    made = experiment(cluster, space)
    other = experiment(cluster, space)
    owner = {
        "apiVersion": API_VERSION,
        "kind": "Schedule",
        "name": "gone-1",
        "uid": "0",
        "controller": True,
    }
    chaos = cluster.resource(API_VERSION, "NetworkChaos")
    chaos.patch(made["metadata"]["name"], {"metadata": {"ownerReferences": [owner]}}, space)
    take_back(cluster, {"kind": "NetworkChaos", "namespace": space, "name": "never-made"})
    assert [meta["name"] for _, meta in started(cluster.client, "Schedule", space, "gone-1")] == [
        made["metadata"]["name"]
    ]
    assert found(cluster, other) is not None


def test_a_sweep_that_sees_not_all_is_an_error(cluster: Cluster, space: str) -> None:
    """Who may not list what the daemons work from cannot say that nothing is left, and does not."""
    rules = [{"apiGroups": ["chaos-mesh.org"], "resources": ["networkchaos"], "verbs": ["*"]}]
    role = {"apiVersion": "rbac.authorization.k8s.io/v1", "metadata": {"name": "narrow"}}
    binding = {
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "narrow"},
        "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "narrow"}],
    }
    cluster.apply(
        [{**role, "kind": "Role", "rules": rules}, {**role, "kind": "RoleBinding", **binding}],
        space,
    )
    await_rights(cluster, "narrow", ("delete", "networkchaos", space))
    meta = experiment(cluster, space, finalizers=())["metadata"]
    climbing = ForcedRecovery(
        cluster.user("narrow"), "NetworkChaos", space, meta["name"], steps=RecoverySteps(wait=0.1)
    )
    with pytest.raises(
        NotUndone, match="its leftovers are unknown: PodNetworkChaos cannot be listed"
    ):
        climbing.force_recovery()
    assert "sweep" in [rung.name for rung in climbing.steps.done]


def webhook(space: str) -> dict[str, Any]:
    """A webhook that refuses every change of the namespace's experiments, since nothing answers at its address."""
    rule = {
        "apiGroups": ["chaos-mesh.org"],
        "apiVersions": ["v1alpha1"],
        "operations": ["UPDATE"],
        "resources": ["networkchaos"],
    }
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": f"down-{space}"},
        "webhooks": [
            {
                "name": "down.chaos-mesh.org",
                "clientConfig": {"url": "https://127.0.0.1:1/"},
                "rules": [rule],
                "failurePolicy": "Fail",
                "sideEffects": "None",
                "timeoutSeconds": 1,
                "admissionReviewVersions": ["v1"],
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": space}},
            }
        ],
    }


def test_webhooks_that_are_down_are_waited_for(cluster: Cluster, space: str) -> None:
    """While the controller is away its webhooks refuse every change: the way back goes on when they answer again, and
    says what is the matter when they do not."""
    made = experiment(cluster, space)
    cluster.apply([webhook(space)])
    hooks = cluster.resource("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration")
    chaos = cluster.resource(API_VERSION, "NetworkChaos")

    def refused() -> bool:
        try:
            chaos.patch(
                made["metadata"]["name"], {"metadata": {"labels": {"a": "b"}}}, space, dry_run=True
            )
        except ApiError as error:
            return "webhook" in error.message
        return False

    eventually(refused, what="the webhook is in force")
    try:
        with pytest.raises(NotUndone, match="the Chaos Mesh webhooks") as said:
            ladder(cluster, made, wait=0.02).force_recovery()
        assert "controller" in str(said.value)
        assert found(cluster, made) is not None
        back = threading.Timer(1.0, lambda: hooks.delete(f"down-{space}"))
        back.start()
        assert ladder(cluster, made, wait=0.3).force_recovery()[-1].name == "finalizer"
        back.join()
    finally:
        if hooks.find(f"down-{space}"):
            hooks.delete(f"down-{space}")
    assert found(cluster, made) is None


@pytest.mark.parametrize(
    ("least", "ready", "goes"),
    [(1, True, True), (2, True, False), (2, False, True)],
    ids=["spare", "needed", "down"],
)
def test_a_pod_that_still_feels_it_is_replaced_as_its_budget_allows(
    cluster: Cluster, space: str, least: int, ready: bool, goes: bool
) -> None:
    """Where a daemon does not follow, the pod makes way for another one: evicted while it serves, so that its budget is
    kept, and what stays then is told; deleted when it does not serve, since no budget counts it."""
    name = workload(cluster, space, least=least, ready=ready)
    made = experiment(cluster, space)
    pods = cluster.resource(API_VERSION, "PodNetworkChaos")
    rules = [{"name": "a", "source": f"{space}/{made['metadata']['name']}"}]
    pods.create(
        {
            "metadata": {"name": name},
            "spec": {"iptables": rules},
            "status": {"observedGeneration": 0},
        },
        space,
    )
    climbing = ladder(
        cluster, made, wait=0.5 if goes else 0.1
    )  # a pod that goes is waited for, and no longer than that
    if goes:
        assert climbing.force_recovery()[-1].name == "replace"
        assert cluster.resource("v1", "Pod").find(name, space) is None
        return
    with pytest.raises(
        NotUndone,
        match=r"may still be affected: .*it has not reconciled the object yet; its PodDisruptionBudget blocks",
    ) as said:
        climbing.force_recovery()
    assert f"delete the pod {space}/{name}" in str(said.value)
    assert cluster.resource("v1", "Pod").find(name, space) is not None


@pytest.mark.parametrize("error", ["", "unable to flush ip sets"], ids=["applied", "failed"])
def test_a_pod_is_replaced_if_its_daemon_failed_to_undo_the_fault(
    cluster: Cluster, space: str, error: str
) -> None:
    """The controller has removed the entries from the per-pod object, so only its status shows the failure."""
    name = workload(cluster, space, least=1)
    stuck = experiment(cluster, space, hit=name)
    status = {"observedGeneration": 1, "failedMessage": error}
    cluster.resource(API_VERSION, "PodNetworkChaos").create(
        {"metadata": {"name": name}, "status": status}, space
    )
    steps = ladder(cluster, stuck, wait=0.5).force_recovery()
    assert steps[-1].name == ("replace" if error else "finalizer")
    assert error in steps[-1].said
    assert (cluster.resource("v1", "Pod").find(name, space) is None) == bool(error)


def test_a_pod_that_a_fault_was_not_taken_back_from_is_replaced(
    cluster: Cluster, space: str
) -> None:
    """A stress that was injected ends with its pod when nobody takes its finalizer away."""
    name = workload(cluster, space, least=1)
    made = experiment(cluster, space, kind="StressChaos", hit=name)
    assert [rung.name for rung in ladder(cluster, made, wait=0.5).force_recovery()] == [
        "delete",
        "touch",
        "finalizer",
        "replace",
    ]
    assert cluster.resource("v1", "Pod").find(name, space) is None


@pytest.mark.parametrize("hours", [1, -1], ids=["died", "leads-on"])
def test_what_a_controller_began_and_did_not_write_down(
    cluster: Cluster, space: str, hours: int
) -> None:
    """The object goes at once, since nobody knows of an injection. Where another controller leads by now, the pod may
    be under stress all the same, and makes way for another one."""
    name = workload(cluster, space, least=1)
    made = experiment(cluster, space, kind="StressChaos", finalizers=())
    leads = datetime.fromisoformat(made["metadata"]["creationTimestamp"]) + timedelta(hours=hours)
    rungs = ladder(
        cluster, made, pods=(f"{space}/{name}",), leads=lambda: leads, wait=0.3
    ).force_recovery()
    assert [rung.name for rung in rungs] == ["delete", "replace"][: 1 + (hours > 0)]
    assert (cluster.resource("v1", "Pod").find(name, space) is None) is (hours > 0)


def test_a_pod_gets_its_own_images_back(cluster: Cluster, space: str) -> None:
    """Also when the experiment is gone and its controller never wrote down that it had changed the pod."""
    name, own = workload(cluster, space, least=2), canary.IMAGE
    key = "chaos-mesh-fail-1-pod-failure-pause-normal-image"
    pods = cluster.resource("v1", "Pod")
    changed = {
        "metadata": {"annotations": {key: own}},
        "spec": {"containers": [{"name": "pause", "image": "nothing"}]},
    }
    pods.patch(name, changed, space, content_type="application/strategic-merge-patch+json")
    take_back(
        cluster,
        {"kind": "PodChaos", "namespace": space, "name": "fail-1", "pods": [f"{space}/{name}"]},
    )
    pod = pods.get(name, space)
    assert pod["spec"]["containers"][0]["image"] == own
    assert key not in (pod["metadata"].get("annotations") or {})


def test_a_fault_whose_kind_is_gone_ends_with_its_pod(cluster: Cluster, space: str) -> None:
    """Chaos Mesh was removed amid it: no object is left that says so, and the pod may feel it all the same."""
    name = workload(cluster, space, least=1)
    way = {"kind": "TimeChaos", "namespace": space, "name": "late-1", "pods": [f"{space}/{name}"]}
    assert "Chaos Mesh was removed" in take_back(cluster, way)
    assert cluster.resource("v1", "Pod").find(name, space) is None


def test_a_controller_that_is_away_is_waited_for(cluster: Cluster, space: str) -> None:
    """The rungs count the time in which somebody is at work; where nobody comes, that is what is said."""
    away = ["nobody leads"] * 4
    made = experiment(cluster, space)
    rungs = ladder(cluster, made, idle=lambda: away.pop() if away else "").force_recovery()
    assert away == []
    assert rungs[0].ended - rungs[0].began >= 0.5 + HOPELESS["delete"] * 0.1
    with pytest.raises(NotUndone, match=r"cannot be undone: .*nobody leads"):
        ladder(
            cluster, experiment(cluster, space), wait=0.02, idle=lambda: "nobody leads"
        ).force_recovery()


def test_the_lease_shows_whether_the_controller_runs(cluster: Cluster, space: str) -> None:
    """A lease that nobody renews is that of a controller that died; a way back gives it up for the next one. One that
    is renewed, or not needed, is let be."""
    controller(cluster, space)
    assert controller_lease.release_stale_lease(cluster) == ""
    leases = cluster.resource("coordination.k8s.io/v1", "Lease")
    dead = {
        "holderIdentity": "chaos-controller-manager-1-a_b",
        "renewTime": "2025-01-01T00:00:00.000000Z",
    }
    leases.create({"metadata": {"name": controller_lease.LEASE}, "spec": dead}, space)
    assert (
        "no Chaos Mesh controller is the leader: the Lease was last renewed"
        in controller_lease.inactive_reason(cluster)
    )
    assert (
        leases.get(controller_lease.LEASE, space)["spec"]["holderIdentity"]
        == dead["holderIdentity"]
    )
    controller_lease.release_stale_lease(cluster)
    assert "holderIdentity" not in leases.get(controller_lease.LEASE, space)["spec"]
    assert "the Lease has no holder" in controller_lease.release_stale_lease(cluster)
    leases.patch(
        controller_lease.LEASE,
        {"spec": {**dead, "renewTime": "2999-01-01T00:00:00.000000Z"}},
        space,
    )
    assert controller_lease.release_stale_lease(cluster) == ""
    assert (
        leases.get(controller_lease.LEASE, space)["spec"]["holderIdentity"]
        == dead["holderIdentity"]
    )
    assert controller_lease.leading_since(cluster) is None
    leases.patch(
        controller_lease.LEASE, {"spec": {"acquireTime": "2026-05-01T10:00:00.000000Z"}}, space
    )
    assert controller_lease.leading_since(cluster) == datetime(2026, 5, 1, 10, tzinfo=UTC)


def test_where_it_may_not_act_nothing_is_begun(cluster: Cluster, space: str) -> None:
    """Namespaces that the controller filters out, and rights that are missing on the object or on its targets, are told
    before anything is injected."""
    controller(cluster, space, ENABLE_FILTER_NAMESPACE="true")
    with pytest.raises(Inconclusive, match=r"chaos-mesh\.org/inject=enabled"):
        install.usable(cluster, "cut", "NetworkChaos", space, [space])
    cluster.resource("v1", "Namespace").patch(
        space, {"metadata": {"annotations": {install.ALLOWED: "enabled"}}}
    )
    install.usable(cluster, "cut", "NetworkChaos", space, [space])

    rbac = "rbac.authorization.k8s.io"
    own = {
        "apiGroups": ["chaos-mesh.org"],
        "resources": ["networkchaos"],
        "verbs": ["create", "get", "patch", "delete"],
    }
    look = [
        {"apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["list"]},
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]},
        {"apiGroups": [""], "resources": ["namespaces"], "verbs": ["get"]},
    ]
    subjects = [{"apiGroup": rbac, "kind": "User", "name": "half"}]
    base = {"apiVersion": f"{rbac}/v1"}
    for kind, rules, where in (("Role", [own], space), ("ClusterRole", look, "")):
        name = nonce("half")
        bound = {"roleRef": {"apiGroup": rbac, "kind": kind, "name": name}, "subjects": subjects}
        role = {**base, "kind": kind, "metadata": {"name": name}, "rules": rules}
        cluster.apply(
            [role, {**base, "kind": f"{kind}Binding", "metadata": {"name": name}, **bound}], where
        )
    await_rights(cluster, "half", ("create", "networkchaos", space), ("get", "namespaces", ""))
    half = Cluster(cluster.state, cluster.provider, run=cluster.run, private=cluster.private)
    half.__dict__["client"] = cluster.user("half")
    with pytest.raises(Inconclusive, match=f"no permission to update networkchaos in {space}"):
        install.usable(half, "cut", "NetworkChaos", space, [space])
