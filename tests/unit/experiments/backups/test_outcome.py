"""A restored claim, workload or Service passes only with evidence from the new cluster."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.node_affinity import requiring
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills.context import StepOutcome
from pytest_k8sha.experiments.backups.outcome import waiting
from pytest_k8sha.experiments.backups.outcome.node_labels import required_labels
from pytest_k8sha.experiments.backups.outcome.state import RestoredState
from pytest_k8sha.experiments.backups.outcome.verdicts import RestoreTarget, RestoreVerdicts
from tests.restore_objects import by_key, claim, manifest, results, service, volume, workload

READY = {"type": "Ready", "status": "True"}
UNSCHEDULABLE = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}


def judged(subjects, *others, **target):
    objects = [*subjects, *others, manifest("Node", "here", namespaced=False)]
    for obj in objects:
        obj["metadata"]["uid"] = f"{obj['kind']}-{obj['metadata']['name']}"

    state = RestoredState(objects)
    verdicts = RestoreVerdicts(by_key(*subjects), state, RestoreTarget(state.objects.get, **target))
    return list(results(verdicts.findings.values()).values())


def pod(condition, node="here"):
    obj = manifest("Pod", "db-0", spec={"nodeName": node}, status={"conditions": [condition]})
    obj["metadata"]["ownerReferences"] = [{"uid": "StatefulSet-db", "controller": True}]
    return obj


def database(ready_before, **fields):
    status = {"observedGeneration": 1, "readyReplicas": ready_before}
    return workload("db", kind="StatefulSet", **fields) | {"status": status}


@pytest.mark.parametrize(
    ("phase", "uid", "expected"),
    [
        ("Bound", "PersistentVolumeClaim-db", "passed"),
        ("Lost", "PersistentVolumeClaim-db", "claim-lost"),
        ("Bound", "another", "claim-lost"),
        (None, "another", "claim-not-bound"),
        (None, None, "inconclusive"),
    ],
)
def test_a_claim_and_its_volume_must_be_bound_to_each_other(phase, uid, expected):
    restored = claim("db", volumeName="disk") | {"status": {"phase": phase}}

    assert judged([restored], volume("disk", claimRef={"uid": uid})) == [expected]


def test_a_status_from_the_old_cluster_is_no_evidence():
    assert judged([database(1)], pod(READY, node="gone")) == ["inconclusive"]


@pytest.mark.parametrize(
    ("before", "expected"), [(1, "passed"), (2, "inconclusive"), (0, "not evaluated")]
)
def test_a_workload_needs_the_pods_that_it_had(before, expected):
    assert judged([database(before, replicas=2)], pod(READY)) == [expected]


@pytest.mark.parametrize(
    ("required", "expected"), [(True, "pod-not-scheduled"), (False, "inconclusive")]
)
def test_a_pod_without_room_never_passes(required, expected):
    pending = pod(UNSCHEDULABLE, node="")

    assert judged([database(1)], pending, must_have_room=required) == [expected]


def test_a_workload_that_needs_an_omitted_object_is_not_evaluated():
    omitted = {Key.of(claim("db"))}

    assert judged([database(1, claims=["db"])], omitted=omitted) == ["not evaluated"]


def test_ready_pods_do_not_pass_a_service_without_endpoints():
    assert judged([database(1), service("db")], pod(READY)) == ["passed", "inconclusive"]


@pytest.mark.parametrize(
    ("requirements", "expected"),
    [
        ([("In", ["a", "b"]), ("NotIn", ["a"])], {"pool": "b"}),
        ([("Gt", ["4"]), ("Lt", ["6"])], {"pool": "5"}),
        ([("DoesNotExist", [])], {"pool": None}),
        ([("In", ["a"]), ("In", ["b"])], None),
    ],
)
def test_a_simulated_node_meets_every_requirement(requirements, expected):
    term = [{"key": "pool", "operator": op, "values": values} for op, values in requirements]
    pod_spec = requiring({"nodeSelectorTerms": [{"matchExpressions": term}]})

    assert required_labels(pod_spec, []) == expected


def test_the_step_of_a_drill_has_the_worst_verdict():
    findings = [Finding.inconclusive("web", "starting"), Finding.failed("db", "lost")]

    assert StepOutcome("equal").with_findings(findings).verdict is Verdict.FAILED
    assert StepOutcome("equal").with_findings(findings[:1]).verdict is Verdict.INCONCLUSIVE


@pytest.fixture
def awaited(monkeypatch):
    """Returns the outcome on a local cluster that has the objects, and answers a dry run with ``error``."""

    def pause(seconds):
        assert seconds == waiting._POLICY_DELAY, "there is nothing else to wait for"

    def run(restored, *others, error=None, omitted=()):
        objects = [*restored, *others, manifest("Node", "here", namespaced=False)]
        for obj in objects:
            obj["metadata"]["uid"] = f"{obj['kind']}-{obj['metadata']['name']}"
        state = RestoredState(objects)

        def resource(_version, kind):
            return Mock(
                find=lambda name, namespace: state.objects.get(Key("", kind, namespace, name)),
                create=Mock(side_effect=error),
            )

        monkeypatch.setattr(waiting, "read_state", lambda *_: state)
        monkeypatch.setattr(waiting, "sealing", Mock())
        monkeypatch.setattr(waiting.clock, "pause", pause)
        cluster = Mock(resource=resource)
        findings = waiting.await_outcome(cluster, by_key(*restored), omitted=by_key(*omitted))
        return list(results(findings).values())

    return run


def test_a_cron_job_fails_only_without_what_it_needs(awaited):
    job = workload("dump", claims=["db"])
    cron_job = manifest("CronJob", "dump", "batch/v1", spec={"jobTemplate": job})

    assert awaited([cron_job]) == ["pod-dependency-missing"]
    assert awaited([cron_job], claim("db")) == ["not evaluated"]
    assert awaited([cron_job], omitted=[claim("db")]) == ["not evaluated"]


def test_an_ingress_fails_only_without_its_service(awaited):
    spec = {"defaultBackend": {"service": {"name": "web"}}, "tls": [{"secretName": "web"}]}
    ingress = manifest("Ingress", "web", "networking.k8s.io/v1", spec=spec)

    assert awaited([ingress]) == ["backend-missing"]
    assert awaited([ingress], service("web")) == ["not evaluated"]


def test_a_simulated_pod_passes_only_with_its_pull_secret(awaited):
    ready = pod(READY)
    ready["spec"]["imagePullSecrets"] = [{"name": "registry"}]

    assert awaited([database(1)], ready) == ["not evaluated"]
    assert awaited([database(1)], ready, manifest("Secret", "registry")) == ["passed"]


@pytest.mark.parametrize(
    ("targets", "expected"), [(["typo"], "unknown-target-port"), (["typo", "sql"], "not evaluated")]
)
def test_an_unknown_target_port_is_reported_without_waiting(awaited, targets, expected):
    ready = pod(READY)
    ready["metadata"]["labels"] = {"app": "db"}
    ready["spec"]["containers"] = [{"ports": [{"name": "sql"}]}]
    front = service("db")
    front["spec"]["ports"] = [{"targetPort": name} for name in targets]

    assert awaited([database(1), front], ready) == ["passed", expected]


@pytest.mark.parametrize(
    ("status", "reason", "expression", "expected"),
    [
        (422, "Invalid", "false", "pod-not-created"),
        (422, "Invalid", "request.userInfo.username == 'ann'", "not evaluated"),
        (409, "AlreadyExists", "true", "passed"),
        (500, "InternalError", "true", "not evaluated"),
    ],
)
def test_a_restored_policy_must_admit_the_next_pod(awaited, status, reason, expression, expected):
    spec = {
        "matchConstraints": {"resourceRules": [{"resources": ["pods"]}]},
        "validations": [{"expression": expression}],
    }
    policy = manifest("ValidatingAdmissionPolicy", "p", namespaced=False, spec=spec)
    denied = "ValidatingAdmissionPolicy 'p' with binding 'p' denied request"
    message = denied if status == 422 else ""
    error = ApiError(status, method="POST", path="", reason=reason, message=message)

    assert awaited([database(1), policy], pod(READY), error=error) == [expected]
