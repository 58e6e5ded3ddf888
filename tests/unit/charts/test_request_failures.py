"""A failed request counts only against the version that caused it. Real pods cannot produce these times on demand."""

from __future__ import annotations

import math

import pytest

from pytest_k8sha.charts.real_pods import service_requests
from pytest_k8sha.charts.real_pods.request_failures import Rollout
from pytest_k8sha.charts.real_pods.timeline import PodTimes
from pytest_k8sha.charts.steps import ReleaseStep, StepName
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.systems.helm.releases.objects import State
from pytest_k8sha.systems.helm.releases.runner import Operation

PROBE = {"readinessProbe": {"httpGet": {"port": 8080, "path": "/ready", "scheme": "HTTP"}}}
HOOK = {"lifecycle": {"preStop": {"sleep": {"seconds": 5}}}}
LONGER_HOOK = {"lifecycle": {"preStop": {"sleep": {"seconds": 15}}}}
ROLLING = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}}
RECREATE = {"type": "Recreate"}
SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "web", "namespace": "shop"},
    "spec": {
        "selector": {"app": "web"},
        "ports": [{"port": 80, "targetPort": 8080, "protocol": "TCP"}],
    },
}
LISTED = ""


def deployment(name, strategy):
    spec = {
        "replicas": 1,
        "strategy": strategy,
        "selector": {"matchLabels": {"app": name}},
        "template": {"spec": {}},
    }
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def pod(app, container):
    labels = {"app": app, "pod-template-hash": "1"}
    return {
        "metadata": {
            "namespace": "shop",
            "labels": labels,
            "ownerReferences": [{"kind": "ReplicaSet", "name": f"{app}-1"}],
        },
        "spec": {"restartPolicy": "Always", "containers": [{"name": app, **container}]},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]},
    }


def replacement(first, second, *, app="web", gap=0):
    """One pod is deleted at second 20, and the next is ready ``gap`` seconds later."""
    return [
        PodTimes(pod(app, first), is_new=False, ready=[(0, 20)], deleted=20, gone=22),
        PodTimes(pod(app, second), is_new=True, ready=[(20 + gap, math.inf)]),
    ]


def code(step_name, pods, strategy=ROLLING, outcome=RequestOutcome.REFUSED):
    """Returns the cause code of a request that fails just after the deletion."""
    objects = {
        Key.of(obj): obj
        for obj in (SERVICE, deployment("web", strategy), deployment("db", RECREATE))
    }
    state = State(objects, frozenset(objects))
    rollout = Rollout(ReleaseStep(step_name, Operation(), state, state), Key.of(SERVICE), 80, pods)
    return rollout.explain(Sample(0, 20.5, 20.5, 20.6, outcome)).code


@pytest.mark.parametrize(
    ("old", "new", "in_upgrade", "in_rollback"),
    [
        (PROBE, PROBE, LISTED, "no-pre-stop"),
        (HOOK, HOOK, "no-readiness-probe", LISTED),
        ({}, {}, "no-readiness-probe", LISTED),
        ({}, PROBE | HOOK, LISTED, LISTED),
        (PROBE, PROBE | HOOK, LISTED, "requests-fail"),
        (PROBE | HOOK, PROBE | LONGER_HOOK, LISTED, "requests-fail"),
        (PROBE | HOOK, {}, "no-readiness-probe", "no-pre-stop"),
        (PROBE | HOOK, PROBE | HOOK, "requests-fail", "requests-fail"),
    ],
)
def test_only_the_new_version_is_blamed(old, new, in_upgrade, in_rollback):
    assert code(StepName.UPGRADE, replacement(old, new)) == in_upgrade
    assert code(StepName.ROLLBACK, replacement(new, old)) == in_rollback


@pytest.mark.parametrize(
    ("replicas", "strategy", "expected"),
    [(1, RECREATE, LISTED), (2, RECREATE, "no-ready-pod"), (1, ROLLING, "no-ready-pod")],
)
def test_a_gap_is_expected_only_of_one_replica_without_a_surge(replicas, strategy, expected):
    pods = replicas * replacement(PROBE, PROBE, gap=5)
    assert code(StepName.UPGRADE, pods, strategy) == expected


def test_errors_during_the_gap_of_a_single_database_are_listed():
    pods = [*replacement(PROBE | HOOK, PROBE | HOOK), *replacement({}, {}, app="db", gap=5)]
    assert code(StepName.UPGRADE, pods, outcome=RequestOutcome.ERROR) == LISTED
    assert code(StepName.UPGRADE, pods, outcome=RequestOutcome.REFUSED) == "requests-fail"


def test_the_path_comes_only_from_a_probe_on_the_same_port():
    same_port = service_requests.choose(SERVICE, [pod("web", PROBE)])
    assert same_port.target("127.0.0.1", 30000).url == "http://127.0.0.1:30000/ready"

    other_port = {"readinessProbe": {"httpGet": {"port": 9090, "path": "/ready", "scheme": "HTTP"}}}
    assert service_requests.choose(SERVICE, [pod("web", other_port)]).scheme == "tcp"


def test_the_gap_is_expected_also_if_the_deletion_is_seen_late():
    stopping, starting = replacement(PROBE, PROBE, gap=15)
    stopping.ready = [(0, 30)]
    stopping.deleted = stopping.gone = 30
    assert code(StepName.UPGRADE, [stopping, starting], RECREATE) == LISTED
