"""Why pods do not start, and how soon that is certain: statuses as kubelets, schedulers and controllers write them."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.core.kubernetes import pod_diagnosis
from pytest_k8sha.core.kubernetes.pod_diagnosis import NEVER, SOON, Cause, Diagnosis

REFUSED = (
    'failed to pull and unpack image "docker.io/library/shop:dev": failed to resolve reference: pull access denied, '
    "repository does not exist or may require authorization"
)
UNREACHABLE = 'failed to resolve reference "docker.io/library/shop:dev": dial tcp: i/o timeout'
T0, T1 = "2026-01-01T10:00:00Z", "2026-01-01T10:01:00Z"


def pod(
    state: dict[str, Any], image: str = "shop:dev", policy: str = "IfNotPresent", **more: Any
) -> dict[str, Any]:
    """A pod with one container in this state; ``more`` is what its status has besides."""
    spec = {"containers": [{"name": "shop", "image": image, "imagePullPolicy": policy}]}
    container = {"name": "shop", "state": state, "restartCount": 0, **more}
    return {
        "kind": "Pod",
        "metadata": {"name": "shop-1", "uid": "1", "creationTimestamp": T0},
        "spec": spec,
        "status": {"phase": "Pending", "containerStatuses": [container]},
    }


def waiting(reason: str, message: str = "") -> dict[str, Any]:
    return {"waiting": {"reason": reason, "message": message}}


def ready(since: str) -> dict[str, Any]:
    status = {
        "phase": "Running",
        "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": since}],
    }
    return {
        "kind": "Pod",
        "metadata": {"name": "database", "creationTimestamp": T0},
        "spec": {},
        "status": status,
    }


def only(found: Any) -> Diagnosis:
    (failure,) = found
    assert isinstance(failure, Diagnosis)
    return failure


@pytest.mark.parametrize(
    ("state", "timeout"),
    [
        (waiting("ErrImagePull", REFUSED), 0.0),
        (
            waiting(
                "ImagePullBackOff", f'Back-off pulling image "shop:dev": ErrImagePull: {REFUSED}'
            ),
            0.0,
        ),
        (
            waiting(
                "ErrImageNeverPull",
                'Container image "shop:dev" is not present with pull policy of Never',
            ),
            0.0,
        ),
        (waiting("ErrImagePull", UNREACHABLE), NEVER),
        (waiting("CreateContainerConfigError", 'secret "shop" not found'), NEVER),
    ],
)
def test_images_and_configuration(state: dict[str, Any], timeout: float) -> None:
    """A registry's refusal is certain at once, silence of a registry soon, and a Secret may come at any time."""
    assert only(pod_diagnosis.failures_of([pod(state)], [], [])).timeout == timeout


def test_the_cause_of_an_older_kubelet() -> None:
    """It says in an event alone why the image cannot be pulled."""
    event = {
        "reason": "Failed",
        "message": f'Failed to pull image "shop:dev": {REFUSED}',
        "involvedObject": {"uid": "1"},
        "lastTimestamp": T1,
    }
    state = waiting("ImagePullBackOff", 'Back-off pulling image "shop:dev"')
    failure = only(pod_diagnosis.failures_of([pod(state)], [], [event]))
    assert failure.timeout == 0.0
    assert "pull access denied" in str(failure)


@pytest.mark.parametrize("image", ["shop", "localhost:5000/shop", "shop:latest"])
def test_latest_is_always_pulled(image: str) -> None:
    """The remedy says so, and what to set: the node may have the image all along."""
    failure = only(
        pod_diagnosis.failures_of([pod(waiting("ErrImagePull", REFUSED), image, "Always")], [], [])
    )
    assert "the default of the tag latest" in failure.remedy
    assert "imagePullPolicy: IfNotPresent" in failure.remedy


@pytest.mark.parametrize(
    ("restarts", "neighbours", "timeout"),
    [
        (0, [], NEVER),
        (1, [], 0.0),
        (1, [ready(T0)], 0.0),
        (1, [ready("2026-01-01T10:02:00Z")], NEVER),
        (1, [pod(waiting("ContainerCreating"))], NEVER),
    ],
)
def test_a_crash_loop(restarts: int, neighbours: list[dict[str, Any]], timeout: float) -> None:
    """It is certain after two crashes, the last of which began when everything else in the namespace was ready."""
    last = {"terminated": {"exitCode": 1, "reason": "Error", "startedAt": T1}}
    crashed = pod(
        waiting("CrashLoopBackOff", "back-off 20s"), restartCount=restarts, lastState=last
    )
    failure = only(pod_diagnosis.failures_of([crashed], neighbours, []))
    assert failure.timeout == timeout
    assert "exit code 1" in str(failure)
    assert (failure.pod, failure.container) == ("shop-1", "shop")


@pytest.mark.parametrize(
    ("end", "earlier", "loops"),
    [
        ({}, {}, True),
        ({"reason": "OOMKilled", "exitCode": 137}, {}, True),
        ({"exitCode": 137}, {}, False),
        ({"reason": "Completed", "exitCode": 0}, {}, False),
        ({}, {"reason": "Unknown", "exitCode": 255}, False),
        ({}, {"finishedAt": "2026-01-01T09:00:00Z"}, False),
    ],
)
def test_a_crash_loop_that_the_kubelet_reports_as_terminated(
    end: dict[str, Any], earlier: dict[str, Any], loops: bool
) -> None:
    """Kubelets of 1.36 leave it so for minutes. A kill, a restart of the node or a crash of long ago makes no loop."""
    crash = {"exitCode": 3, "reason": "Error", "startedAt": T1, "finishedAt": T1}
    crashed = pod(
        {"terminated": crash | end}, restartCount=2, lastState={"terminated": crash | earlier}
    )
    results = [
        (failure.reason, failure.timeout)
        for failure in pod_diagnosis.failures_of([crashed], [crashed], [])
    ]
    assert results == ([("CrashLoopBackOff", 0.0)] if loops else [])


def test_a_program_that_is_not_in_the_image() -> None:
    """No further start helps."""
    message = 'exec: "shopd": executable file not found in $PATH'
    last = {"terminated": {"exitCode": 128, "reason": "StartError", "message": message}}
    crashed = pod(waiting("RunContainerError", message), restartCount=0, lastState=last)
    assert only(pod_diagnosis.failures_of([crashed], [], [])).timeout == 0.0


def unscheduled(message: str) -> dict[str, Any]:
    condition = {
        "type": "PodScheduled",
        "status": "False",
        "reason": "Unschedulable",
        "message": message,
    }
    return {**pod({}), "status": {"phase": "Pending", "conditions": [condition]}}


def test_a_pod_that_no_node_takes() -> None:
    """It is certain soon, unless a node, a volume, or room on the nodes is on its way."""
    full = unscheduled("0/2 nodes are available: 2 Insufficient cpu.")
    assert only(pod_diagnosis.failures_of([full], [], [])).timeout == SOON
    scaled = {
        "reason": "TriggeredScaleUp",
        "message": "pod triggered scale-up",
        "involvedObject": {"uid": "1"},
    }
    assert only(pod_diagnosis.failures_of([full], [], [scaled])).timeout == NEVER
    leaving = ready(T0)
    leaving["metadata"]["deletionTimestamp"] = T1
    assert only(pod_diagnosis.failures_of([full], [leaving], [])).timeout == NEVER
    unbound = unscheduled(
        "0/2 nodes are available: pod has unbound immediate PersistentVolumeClaims."
    )
    assert only(pod_diagnosis.failures_of([unbound], [], [])).timeout == NEVER


@pytest.mark.parametrize(
    ("message", "timeout"),
    [
        (
            'pods "shop-1" is forbidden: exceeded quota: q, requested: pods=1, used: pods=1, limited: pods=1',
            SOON,
        ),
        ('admission webhook "policy.example.com" denied the request: no label', 0.0),
        (
            'pods "shop-1" is forbidden: violates PodSecurity "restricted:latest": runAsNonRoot != true',
            0.0,
        ),
        ('Internal error occurred: failed calling webhook "x": connect: connection refused', NEVER),
    ],
)
def test_pods_that_are_not_created(message: str, timeout: float) -> None:
    """A refusal is certain at once, a quota soon, and a webhook's server may still be starting. A Deployment has the
    reason in a condition, a StatefulSet in an event."""
    condition = {
        "type": "ReplicaFailure",
        "status": "True",
        "reason": "FailedCreate",
        "message": message,
    }
    owner: dict[str, Any] = {"kind": "Deployment", "metadata": {"name": "shop", "uid": "2"}}
    failure = pod_diagnosis.of_creation(
        {**owner, "status": {"conditions": [condition]}}, [], [], []
    )
    assert failure
    assert (failure.timeout, failure.evidence) == (timeout, message)
    event = {
        "reason": "FailedCreate",
        "message": message,
        "involvedObject": {"uid": "2"},
        "lastTimestamp": T1,
    }
    assert pod_diagnosis.of_creation(owner, [], [], [event]) == failure
    made_since = {"metadata": {"creationTimestamp": "2026-01-01T10:05:00Z"}}
    assert pod_diagnosis.of_creation(owner, [made_since], [], [event]) is None


@pytest.mark.parametrize(
    ("revision", "unavailable", "timeout"),
    [("2", 1, NEVER), ("2", "50%", NEVER), ("2", "25%", SOON), ("2", 0, SOON), ("1", 1, SOON)],
)
def test_a_full_quota_only_delays_an_update_that_deletes_old_pods(
    revision: str, unavailable, timeout: float
) -> None:
    """Of three replicas, 25 % round down to 0, so that update needs a surge pod."""
    owner = {
        "kind": "Deployment",
        "metadata": {
            "name": "shop",
            "annotations": {"deployment.kubernetes.io/revision": revision},
        },
        "spec": {"replicas": 3, "strategy": {"rollingUpdate": {"maxUnavailable": unavailable}}},
        "status": {
            "conditions": [
                {"type": "ReplicaFailure", "status": "True", "message": "exceeded quota: q"}
            ]
        },
    }
    assert pod_diagnosis.of_creation(owner, [], [], []).timeout == timeout


def event(reason: str, message: str, **more: Any) -> dict[str, Any]:
    about = {"uid": "1", **more}
    return {"type": "Warning", "reason": reason, "message": message, "involvedObject": about}


@pytest.mark.parametrize(
    ("broken", "events", "cause"),
    [
        (unscheduled("0/2 nodes are available"), [], Cause.UNSCHEDULED),
        (pod(waiting("ErrImagePull")), [], Cause.IMAGE),
        (pod(waiting("CreateContainerConfigError")), [], Cause.CONFIGURATION),
        (pod(waiting("CrashLoopBackOff")), [], Cause.CRASH),
        (pod(waiting("ContainerCreating")), [event("FailedMount", "no disk")], Cause.VOLUME),
        (pod(waiting("ContainerCreating")), [event("FailedMount", "", uid="2")], Cause.STARTING),
        (pod({"running": {}}), [event("FailedMount", "no disk")], Cause.NOT_READY),
    ],
)
def test_each_pod_that_is_down_has_a_cause(broken, events, cause) -> None:
    """An event counts only for its own pod, and only until a container runs."""
    assert pod_diagnosis.diagnose(broken, (), events).cause is cause


def test_the_evidence_is_shown_only_redacted() -> None:
    last = {"terminated": {"exitCode": 1, "reason": "Error", "message": "--password hunter2"}}
    diagnosis = pod_diagnosis.diagnose(pod(waiting("CrashLoopBackOff"), lastState=last))

    assert "hunter2" in diagnosis.evidence
    assert "hunter2" not in f"{diagnosis} {diagnosis!r} {diagnosis.message} {diagnosis.summary}"
