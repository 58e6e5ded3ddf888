"""Forced recovery of stuck Chaos Mesh experiments, on a real API server.

The cluster has the CRDs of Chaos Mesh but no controller, so finalizers stay, as when an injection keeps failing.
"""

import threading
from datetime import UTC, datetime, timedelta
from functools import partial
from types import SimpleNamespace

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.chaos_mesh import controller_lease, install
from pytest_k8sha.experiments.faults.chaos_mesh.forced_recovery import (
    FAILED_INJECTION_TIMEOUTS,
    STEP_TIMEOUTS,
    ForcedRecovery,
    started,
    take_back,
)
from pytest_k8sha.experiments.faults.chaos_mesh.recovery_steps import NotUndone, RecoverySteps
from pytest_k8sha.experiments.probes.cluster_health import canary
from pytest_k8sha.models.tenants.tenant import Persona
from tests.integration.helpers import mesh_kinds
from tests.integration.helpers.mesh_kinds import API_VERSION, controller, workload

RBAC = "rbac.authorization.k8s.io"
FINALIZER = "chaos-mesh/records"
DAEMON_ERROR = "unable to flush ip sets for pod web-0"
LEASE_HOLDER = "chaos-controller-manager-1-a_b"
PAST = "2025-01-01T00:00:00.000000Z"
FUTURE = "2999-01-01T00:00:00.000000Z"


@pytest.fixture(scope="module")
def cluster(local_cluster, tmp_path_factory):
    with mesh_kinds.cluster_in(local_cluster, tmp_path_factory.mktemp("private")) as cluster:
        yield cluster


@pytest.fixture
def namespace(cluster):
    name = cluster.create_namespace("recovery")
    yield name
    cluster.delete_namespace(name, wait=False)


def create_experiment(
    cluster, namespace, *, kind="NetworkChaos", finalizers=(FINALIZER,), injected_pod=""
):
    """Creates an experiment. Without ``injected_pod``, its status says that the injection has failed."""
    if injected_pod:
        record = {
            "id": f"{namespace}/{injected_pod}/pause",
            "phase": "Injected",
            "injectedCount": 1,
        }
    else:
        record = {
            "id": f"{namespace}/web-0",
            "phase": "Not Injected/Wait",
            "injectedCount": 0,
            "events": [{"type": "Failed", "message": DAEMON_ERROR}],
        }

    body = {
        "metadata": {"name": nonce("fault"), "finalizers": list(finalizers)},
        "spec": {"action": "partition"},
        "status": {"experiment": {"desiredPhase": "Run", "containerRecords": [record]}},
    }
    return cluster.resource(API_VERSION, kind).create(body, namespace)


def create_pod_network_chaos(cluster, namespace, pod, **fields):
    """Creates the object that tells the daemon which network rules a pod should have."""
    body = {"metadata": {"name": pod}, **fields}
    cluster.resource(API_VERSION, "PodNetworkChaos").create(body, namespace)


def network_rule_of(experiment):
    metadata = experiment["metadata"]
    return {"name": "partition", "source": f"{metadata['namespace']}/{metadata['name']}"}


def force_recovery(cluster, experiment, *, timeout_scale=0.1, **options):
    """Recovers an experiment, and returns the steps that were needed."""
    metadata = experiment["metadata"]
    options.setdefault("uid", metadata["uid"])
    recovery = ForcedRecovery(
        cluster.client,
        experiment["kind"],
        metadata["namespace"],
        metadata["name"],
        steps=RecoverySteps(timeout_scale),
        **options,
    )
    return recovery.force_recovery()


def names(steps):
    return [step.name for step in steps]


def duration(step):
    return step.ended - step.began


def experiment_exists(cluster, experiment):
    metadata = experiment["metadata"]
    experiments = cluster.resource(API_VERSION, experiment["kind"])
    return experiments.find(metadata["name"], metadata["namespace"]) is not None


def pod_exists(cluster, namespace, name):
    return cluster.resource("v1", "Pod").find(name, namespace) is not None


def grant(cluster, user, verbs, resource, *, group="", namespace=""):
    """Grants verbs in a namespace or in the whole cluster, and waits until the grant is in effect."""
    kind = "Role" if namespace else "ClusterRole"
    name = nonce(user)
    header = {"apiVersion": f"{RBAC}/v1", "metadata": {"name": name}}
    rule = {"apiGroups": [group], "resources": [resource], "verbs": verbs}
    role = {**header, "kind": kind, "rules": [rule]}
    binding = {
        **header,
        "kind": f"{kind}Binding",
        "roleRef": {"apiGroup": RBAC, "kind": kind, "name": name},
        "subjects": [{"apiGroup": RBAC, "kind": "User", "name": user}],
    }
    cluster.apply([role, binding], namespace)

    persona = Persona(cluster, "user", user=user)
    scope = namespace or "*"
    eventually(
        lambda: persona.may(verbs[0], group=group, resource=resource, namespace=scope)[0],
        what=f"{user} may {verbs[0]} {resource}",
    )


class TestDeletion:
    def test_an_experiment_without_finalizers_is_only_deleted(self, cluster, namespace):
        experiment = create_experiment(cluster, namespace, finalizers=())

        steps = force_recovery(cluster, experiment)

        assert names(steps) == ["delete"]
        assert not experiment_exists(cluster, experiment)

    def test_a_second_recovery_does_nothing(self, cluster, namespace):
        experiment = create_experiment(cluster, namespace, finalizers=())
        force_recovery(cluster, experiment)

        (step,) = force_recovery(cluster, experiment)

        assert step.said == "it did not exist; gone"

    def test_an_experiment_with_the_same_name_and_another_uid_is_kept(self, cluster, namespace):
        experiment = create_experiment(cluster, namespace, finalizers=())

        steps = force_recovery(cluster, experiment, uid="00000000-0000-0000-0000-000000000000")

        assert names(steps) == ["delete"]
        assert experiment_exists(cluster, experiment)

    def test_undoing_an_experiment_that_was_never_created_keeps_others(self, cluster, namespace):
        other = create_experiment(cluster, namespace)

        take_back(cluster, {"kind": "NetworkChaos", "namespace": namespace, "name": "absent"})

        assert experiment_exists(cluster, other)

    def test_it_waits_at_least_the_short_timeout_after_a_failed_injection(self, cluster, namespace):
        experiment = create_experiment(cluster, namespace)

        steps = force_recovery(cluster, experiment, timeout_scale=0.2)

        assert duration(steps[0]) >= FAILED_INJECTION_TIMEOUTS["delete"] * 0.2

    def test_it_waits_the_full_timeout_if_no_failure_is_reported(self, cluster, namespace):
        experiment = create_experiment(cluster, namespace)
        experiment["status"]["experiment"]["containerRecords"][0]["events"] = []
        cluster.resource(API_VERSION, "NetworkChaos").replace(experiment, namespace)

        steps = force_recovery(cluster, experiment, timeout_scale=0.2)

        assert duration(steps[0]) >= STEP_TIMEOUTS["delete"] * 0.2

    def test_the_experiments_of_a_deleted_schedule_are_found(self, cluster, namespace):
        create_experiment(cluster, namespace)  # has no owner
        scheduled = create_experiment(cluster, namespace)["metadata"]["name"]
        owner = {
            "apiVersion": API_VERSION,
            "kind": "Schedule",
            "name": "nightly",
            "uid": "0",
            "controller": True,
        }
        patch = {"metadata": {"ownerReferences": [owner]}}
        cluster.resource(API_VERSION, "NetworkChaos").patch(scheduled, patch, namespace)

        experiments = started(cluster.client, "Schedule", namespace, "nightly")

        assert [metadata["name"] for _, metadata in experiments] == [scheduled]

    def test_recovery_fails_if_leftovers_cannot_be_listed(self, cluster, namespace):
        grant(
            cluster, "limited", ["*"], "networkchaos", group="chaos-mesh.org", namespace=namespace
        )
        name = create_experiment(cluster, namespace, finalizers=())["metadata"]["name"]
        steps = RecoverySteps(wait=0.1)
        recovery = ForcedRecovery(
            cluster.user("limited"), "NetworkChaos", namespace, name, steps=steps
        )

        with pytest.raises(
            NotUndone, match="its leftovers are unknown: PodNetworkChaos cannot be listed"
        ):
            recovery.force_recovery()

        assert "sweep" in names(steps.done)


@pytest.fixture(scope="class")
def recovery(cluster):
    """Recovers an experiment whose finalizer stays. Its pod also has a network rule of another experiment."""
    namespace = cluster.create_namespace("stuck")
    experiment = create_experiment(cluster, namespace)
    other_rule = {"name": "other", "source": f"{namespace}/other"}
    rules = {"iptables": [network_rule_of(experiment), other_rule], "ipsets": [other_rule]}
    create_pod_network_chaos(cluster, namespace, "web-0", spec=rules)

    steps = force_recovery(cluster, experiment)
    yield SimpleNamespace(
        namespace=namespace,
        experiment=experiment,
        other_rule=other_rule,
        steps=steps,
    )

    cluster.delete_namespace(namespace, wait=False)


class TestStuckFinalizer:
    def test_the_steps_escalate_until_the_experiment_is_deleted(self, cluster, recovery):
        assert names(recovery.steps) == ["delete", "touch", "finalizer", "sweep"]
        assert not experiment_exists(cluster, recovery.experiment)

    def test_each_step_is_reported_with_its_duration(self, recovery):
        assert min(map(duration, recovery.steps)) >= 0

    def test_the_first_step_quotes_the_error_of_the_injection(self, recovery):
        assert DAEMON_ERROR in recovery.steps[0].said

    def test_only_the_network_rules_of_this_experiment_are_removed(self, cluster, recovery):
        pod_chaos = cluster.resource(API_VERSION, "PodNetworkChaos").get(
            "web-0", recovery.namespace
        )

        assert pod_chaos["spec"] == {
            "iptables": [recovery.other_rule],
            "ipsets": [recovery.other_rule],
        }


def unreachable_webhook(namespace):
    """A webhook that blocks each update of an experiment in the namespace, as when the controller is down."""
    rule = {
        "apiGroups": ["chaos-mesh.org"],
        "apiVersions": ["v1alpha1"],
        "operations": ["UPDATE"],
        "resources": ["networkchaos"],
    }
    return {
        "name": "down.chaos-mesh.org",
        "clientConfig": {"url": "https://127.0.0.1:1/"},
        "rules": [rule],
        "failurePolicy": "Fail",
        "sideEffects": "None",
        "timeoutSeconds": 1,
        "admissionReviewVersions": ["v1"],
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
    }


def webhook_blocks_updates(cluster, experiment):
    metadata = experiment["metadata"]
    experiments = cluster.resource(API_VERSION, "NetworkChaos")
    patch = {"metadata": {"labels": {"a": "b"}}}
    try:
        experiments.patch(metadata["name"], patch, metadata["namespace"], dry_run=True)
    except ApiError as error:
        return "webhook" in error.message
    return False


class TestUnavailableController:
    @pytest.fixture
    def experiment(self, cluster, namespace):
        return create_experiment(cluster, namespace)

    @pytest.fixture
    def webhook_outage(self, cluster, namespace, experiment):
        """Blocks updates of the experiment until the test calls ``end``."""
        webhooks = cluster.resource(
            "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration"
        )
        name = f"down-{namespace}"
        webhooks.create({"metadata": {"name": name}, "webhooks": [unreachable_webhook(namespace)]})
        eventually(lambda: webhook_blocks_updates(cluster, experiment), what="updates are blocked")

        yield SimpleNamespace(end=partial(webhooks.delete, name))

        if webhooks.find(name):
            webhooks.delete(name)

    @pytest.mark.usefixtures("webhook_outage")
    def test_recovery_fails_if_the_webhooks_stay_down(self, cluster, experiment):
        with pytest.raises(NotUndone, match="the Chaos Mesh webhooks") as failure:
            force_recovery(cluster, experiment, timeout_scale=0.02)

        assert "controller" in str(failure.value)
        assert experiment_exists(cluster, experiment)

    def test_recovery_resumes_when_the_webhooks_return(
        self, cluster, namespace, experiment, webhook_outage
    ):
        # A failed recovery leaves the experiment terminating.
        cluster.resource(API_VERSION, "NetworkChaos").delete(
            experiment["metadata"]["name"], namespace
        )
        timer = threading.Timer(1.0, webhook_outage.end)

        timer.start()
        steps = force_recovery(cluster, experiment, timeout_scale=0.3)
        timer.join()

        assert steps[-1].name == "finalizer"
        assert not experiment_exists(cluster, experiment)

    def test_time_without_a_leader_does_not_count_towards_the_timeout(self, cluster, experiment):
        inactive_reasons = iter(["no leader"] * 4)

        steps = force_recovery(cluster, experiment, idle=lambda: next(inactive_reasons, ""))

        assert list(inactive_reasons) == []
        assert duration(steps[0]) >= 0.5 + FAILED_INJECTION_TIMEOUTS["delete"] * 0.1

    def test_recovery_fails_if_no_leader_is_elected(self, cluster, experiment):
        with pytest.raises(NotUndone, match=r"cannot be undone: .*no leader"):
            force_recovery(cluster, experiment, timeout_scale=0.02, idle=lambda: "no leader")


def create_unreconciled_partition(cluster, namespace, pod):
    """Creates an experiment on a pod whose daemon no longer applies changes of its network rules."""
    experiment = create_experiment(cluster, namespace)
    rules = {"iptables": [network_rule_of(experiment)]}
    create_pod_network_chaos(cluster, namespace, pod, spec=rules, status={"observedGeneration": 0})
    return experiment


class TestAffectedPods:
    @pytest.fixture
    def pod(self, cluster, namespace):
        """The name of a pod that its PodDisruptionBudget allows to be evicted."""
        return workload(cluster, namespace, least=1)

    @pytest.mark.parametrize(
        ("min_available", "ready"),
        [(1, True), (2, False)],
        ids=["the budget allows it", "the pod is not ready"],
    )
    def test_an_unreconciled_pod_is_replaced(self, cluster, namespace, min_available, ready):
        pod = workload(cluster, namespace, least=min_available, ready=ready)
        experiment = create_unreconciled_partition(cluster, namespace, pod)

        steps = force_recovery(cluster, experiment, timeout_scale=0.5)

        assert steps[-1].name == "replace"
        assert not pod_exists(cluster, namespace, pod)

    def test_a_pod_that_its_budget_protects_is_kept_and_reported(self, cluster, namespace):
        pod = workload(cluster, namespace, least=2)
        experiment = create_unreconciled_partition(cluster, namespace, pod)
        reason = "it has not reconciled the object yet; its PodDisruptionBudget blocks"

        with pytest.raises(NotUndone, match=f"may still be affected: .*{reason}") as failure:
            force_recovery(cluster, experiment)

        assert f"delete the pod {namespace}/{pod}" in str(failure.value)
        assert pod_exists(cluster, namespace, pod)

    def test_a_pod_is_kept_if_its_daemon_undid_the_fault(self, cluster, namespace, pod):
        experiment = create_experiment(cluster, namespace, injected_pod=pod)
        status = {"observedGeneration": 1, "failedMessage": ""}
        create_pod_network_chaos(cluster, namespace, pod, status=status)

        steps = force_recovery(cluster, experiment, timeout_scale=0.5)

        assert steps[-1].name == "finalizer"
        assert pod_exists(cluster, namespace, pod)

    def test_a_pod_is_replaced_if_its_daemon_failed_to_undo_the_fault(
        self, cluster, namespace, pod
    ):
        """The controller has removed the rules from the PodNetworkChaos, so only its status shows the failure."""
        experiment = create_experiment(cluster, namespace, injected_pod=pod)
        status = {"observedGeneration": 1, "failedMessage": DAEMON_ERROR}
        create_pod_network_chaos(cluster, namespace, pod, status=status)

        steps = force_recovery(cluster, experiment, timeout_scale=0.5)

        assert steps[-1].name == "replace"
        assert DAEMON_ERROR in steps[-1].said
        assert not pod_exists(cluster, namespace, pod)

    def test_a_pod_is_replaced_if_its_stress_was_not_undone(self, cluster, namespace, pod):
        experiment = create_experiment(cluster, namespace, kind="StressChaos", injected_pod=pod)

        steps = force_recovery(cluster, experiment, timeout_scale=0.5)

        assert names(steps) == ["delete", "touch", "finalizer", "replace"]
        assert not pod_exists(cluster, namespace, pod)

    @pytest.mark.parametrize(
        ("elected_after", "expected_steps", "is_kept"),
        [
            pytest.param(timedelta(hours=1), ["delete", "replace"], False, id="new leader"),
            pytest.param(timedelta(hours=-1), ["delete"], True, id="same leader"),
        ],
    )
    def test_a_pod_without_a_recorded_injection_is_replaced_only_after_a_leader_change(
        self, cluster, namespace, pod, elected_after, expected_steps, is_kept
    ):
        """The previous leader may have injected the fault, and died before it wrote the status."""
        experiment = create_experiment(cluster, namespace, kind="StressChaos", finalizers=())
        created = datetime.fromisoformat(experiment["metadata"]["creationTimestamp"])

        steps = force_recovery(
            cluster,
            experiment,
            timeout_scale=0.3,
            pods=(f"{namespace}/{pod}",),
            leads=lambda: created + elected_after,
        )

        assert names(steps) == expected_steps
        assert pod_exists(cluster, namespace, pod) is is_kept

    def test_the_image_of_a_pod_is_restored_after_its_experiment_is_deleted(
        self, cluster, namespace
    ):
        name = workload(cluster, namespace, least=2)
        pods = cluster.resource("v1", "Pod")
        annotation = "chaos-mesh-fail-1-pod-failure-pause-normal-image"
        patch = {
            "metadata": {"annotations": {annotation: canary.IMAGE}},
            "spec": {"containers": [{"name": "pause", "image": "nothing"}]},
        }
        pods.patch(name, patch, namespace, content_type="application/strategic-merge-patch+json")
        journal_entry = {
            "kind": "PodChaos",
            "namespace": namespace,
            "name": "fail-1",
            "pods": [f"{namespace}/{name}"],
        }

        take_back(cluster, journal_entry)

        pod = pods.get(name, namespace)
        assert pod["spec"]["containers"][0]["image"] == canary.IMAGE
        assert annotation not in pod["metadata"].get("annotations", {})

    def test_a_pod_is_replaced_if_chaos_mesh_was_uninstalled(self, cluster, namespace, pod):
        # This cluster has no CRD for TimeChaos.
        journal_entry = {
            "kind": "TimeChaos",
            "namespace": namespace,
            "name": "skew-1",
            "pods": [f"{namespace}/{pod}"],
        }

        summary = take_back(cluster, journal_entry)

        assert "Chaos Mesh was removed" in summary
        assert not pod_exists(cluster, namespace, pod)


@pytest.fixture(scope="class")
def controller_namespace(cluster):
    """The namespace of a Deployment that looks like the controller, with its namespace filter turned on."""
    name = cluster.create_namespace("controller")
    controller(cluster, name, ENABLE_FILTER_NAMESPACE="true")
    yield name
    cluster.delete_namespace(name, wait=False)


class LeaderLease:
    """The Lease with which the controllers elect their leader."""

    def __init__(self, cluster, namespace):
        self.leases = cluster.resource("coordination.k8s.io/v1", "Lease")
        self.namespace = namespace

    def create(self, **times):
        metadata = {"name": controller_lease.LEASE}
        spec = {"holderIdentity": LEASE_HOLDER, **times}
        self.leases.create({"metadata": metadata, "spec": spec}, self.namespace)

    def holder(self):
        return self.leases.get(controller_lease.LEASE, self.namespace)["spec"].get("holderIdentity")

    def delete(self):
        self.leases.delete(controller_lease.LEASE, self.namespace)


@pytest.mark.usefixtures("controller_namespace")
class TestLeaderLease:
    @pytest.fixture
    def lease(self, cluster, controller_namespace):
        lease = LeaderLease(cluster, controller_namespace)
        yield lease
        lease.delete()

    def test_a_ready_controller_without_a_lease_is_active(self, cluster):
        assert controller_lease.release_stale_lease(cluster) == ""

    def test_a_stale_lease_is_reported(self, cluster, lease):
        lease.create(renewTime=PAST)

        reason = controller_lease.release_stale_lease(cluster)

        assert "no Chaos Mesh controller is the leader: the Lease was last renewed" in reason

    def test_a_stale_lease_is_released(self, cluster, lease):
        lease.create(renewTime=PAST)

        controller_lease.release_stale_lease(cluster)

        assert lease.holder() is None
        assert "the Lease has no holder" in controller_lease.release_stale_lease(cluster)

    def test_a_renewed_lease_is_not_released(self, cluster, lease):
        lease.create(renewTime=FUTURE)

        reason = controller_lease.release_stale_lease(cluster)

        assert reason == ""
        assert lease.holder() == LEASE_HOLDER

    def test_leadership_starts_at_the_acquire_time(self, cluster, lease):
        lease.create(renewTime=FUTURE, acquireTime="2026-05-01T10:00:00.000000Z")

        assert controller_lease.leading_since(cluster) == datetime(2026, 5, 1, 10, tzinfo=UTC)

    def test_the_start_of_leadership_is_unknown_without_an_acquire_time(self, cluster, lease):
        lease.create(renewTime=FUTURE)

        assert controller_lease.leading_since(cluster) is None


def enable_injection(cluster, namespace):
    patch = {"metadata": {"annotations": {install.ALLOWED: "enabled"}}}
    cluster.resource("v1", "Namespace").patch(namespace, patch)


def as_user(cluster, user):
    impersonated = Cluster(
        cluster.state, cluster.provider, run=cluster.run, private=cluster.private
    )
    impersonated.__dict__["client"] = cluster.user(user)
    return impersonated


@pytest.mark.usefixtures("controller_namespace")
class TestPreconditions:
    def test_a_namespace_is_refused_until_it_enables_injection(self, cluster, namespace):
        with pytest.raises(Inconclusive, match=r"chaos-mesh\.org/inject=enabled"):
            install.usable(cluster, "partition", "NetworkChaos", namespace, [namespace])

        enable_injection(cluster, namespace)
        install.usable(cluster, "partition", "NetworkChaos", namespace, [namespace])

    def test_a_user_who_may_not_update_experiments_is_refused(self, cluster, namespace):
        enable_injection(cluster, namespace)
        verbs = ["create", "get", "patch", "delete"]
        grant(cluster, "tester", verbs, "networkchaos", group="chaos-mesh.org", namespace=namespace)
        grant(cluster, "tester", ["list"], "deployments", group="apps")
        grant(cluster, "tester", ["list"], "pods")
        grant(cluster, "tester", ["get"], "namespaces")
        as_tester = as_user(cluster, "tester")

        with pytest.raises(
            Inconclusive, match=f"no permission to update networkchaos in {namespace}"
        ):
            install.usable(as_tester, "partition", "NetworkChaos", namespace, [namespace])
