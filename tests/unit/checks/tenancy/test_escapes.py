"""What the checks of running pods reckon with before they touch a cluster: percentiles, control groups, requests."""

from __future__ import annotations

import math
from fractions import Fraction
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.checks.tenancy.admission import placement
from pytest_k8sha.checks.tenancy.admission.placement import Node, placement_attempts
from pytest_k8sha.checks.tenancy.fair_share import noise
from pytest_k8sha.checks.tenancy.fair_share.noise import RequestSeries
from pytest_k8sha.checks.tenancy.pod_isolation import images, process_isolation
from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated
from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.experiments import tenant_pods

SECONDS = st.floats(0, 60, allow_nan=False)


@given(st.lists(st.one_of(st.none(), SECONDS), min_size=1, max_size=120))
def test_the_99th_percentile_is_the_nearest_rank(latencies: list[float | None]) -> None:
    """It is one of the latencies, at least 99 of 100 are not above it, and a smaller one would not do."""
    train = RequestSeries(tuple(latencies))
    known = [one for one in latencies if one is not None]
    assert train.lost == len(latencies) - len(known)
    if not known:
        assert math.isinf(train.p99)
        return
    assert train.p99 in known
    assert 100 * sum(one <= train.p99 for one in known) >= 99 * len(known)
    assert 100 * sum(one < train.p99 for one in known) < 99 * len(known)


@given(st.lists(SECONDS, min_size=1, max_size=50), st.floats(0.001, 60))
def test_one_lost_request_breaks_the_objective(latencies: list[float], slo: float) -> None:
    """A request without an answer counts, however quick the others were."""
    assert RequestSeries(tuple(latencies)).keeps(slo) == (
        RequestSeries(tuple(latencies)).p99 <= slo
    )
    assert not RequestSeries((*latencies, None)).keeps(slo)


V2 = {
    "cpu.stat": "usage_usec 2500000\nuser_usec 1\nnr_periods 10\nnr_throttled 7\nthrottled_usec 5\n",
    "cpu.max": "50000 100000\n",
}
V1 = {
    "cpu/cpu.stat": "nr_periods 10\nnr_throttled 3\nthrottled_time 12\n",
    "cpuacct/cpuacct.usage": "1500000000\n",
    "cpu/cpu.cfs_quota_us": "-1\n",
    "cpu/cpu.cfs_period_us": "100000\n",
}


@pytest.mark.parametrize(
    ("files", "wanted"),
    [
        (V2, noise.Meter(2.5, 7, Fraction(1, 2))),
        ({**V2, "cpu.max": "max 100000"}, noise.Meter(2.5, 7, None)),
        (V1, noise.Meter(1.5, 3, None)),
        ({**V1, "cpu/cpu.cfs_quota_us": "20000"}, noise.Meter(1.5, 3, Fraction(1, 5))),
    ],
)
def test_both_versions_of_control_groups_are_read(
    files: dict[str, str], wanted: noise.Meter, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Use, throttling and bound, from the files that a container sees of its own group."""
    monkeypatch.setattr(
        tenant_pods,
        "read",
        lambda _client, _pod, path: files.get(path.removeprefix("/sys/fs/cgroup/")),
    )
    assert noise.meter(SimpleNamespace(client=None), {}) == wanted  # type: ignore[arg-type]


def test_a_hidden_control_group_is_no_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without the files nothing is known of what the burner took: inconclusive, and not *no limit*."""
    monkeypatch.setattr(tenant_pods, "read", lambda *_: None)
    with pytest.raises(Inconclusive):
        noise.meter(SimpleNamespace(client=None), {})  # type: ignore[arg-type]


def test_what_a_burner_took_depends_on_when_it_was_read() -> None:
    """Each file of a control group is a command in the pod: what those take is no time in which it burned less."""
    assert noise.Meter(7.0, 0, None, at=30.0).since(noise.Meter(2.0, 0, None, at=20.0)) == 0.5


def test_a_taker_that_has_just_ended_holds_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    """It was killed while its memory was being read: the kubelet tells of that a moment later."""

    def read(*_: object) -> str:
        raise NotEvaluated("it ends with code 137")

    monkeypatch.setattr(tenant_pods, "read", read)
    assert noise._memory_usage(SimpleNamespace(client=None), {}) == 0  # type: ignore[arg-type]


def test_a_refusal_by_the_old_label_is_not_believed(fake_clock: None) -> None:
    """Admission learns of a new label some moments after it was written; what it says before proves nothing."""
    text = 'pods "run" is forbidden: violates PodSecurity "restricted:latest": host namespaces (hostPID=true)'
    refusals = [
        ApiError(403, method="POST", path="", reason="Forbidden", message=text) for _ in range(2)
    ]

    def create(*_: object, dry_run: bool) -> None:
        assert dry_run
        if refusals:
            raise refusals.pop()

    cluster: Any = SimpleNamespace(resource=lambda *_: SimpleNamespace(create=create), kinds=[])
    expects = SimpleNamespace(labels={"app": "a"}, registries=[])
    tenant: Any = SimpleNamespace(cluster=cluster, namespace="acme", expects=expects)
    process_isolation._await_relabelled(cluster, tenant, "agnhost")
    assert refusals == []


def container(cpu: str | None, **more: Any) -> dict[str, Any]:
    return {"resources": {"requests": {"cpu": cpu}} if cpu else {}, **more}


@pytest.mark.parametrize(
    ("spec", "cpus"),
    [
        ({"containers": [container("100m"), container(None), container("1")]}, "11/10"),
        ({"containers": [container("100m")], "initContainers": [container("2")]}, "2"),
        (
            {
                "containers": [container("1")],
                "initContainers": [container("500m", restartPolicy="Always")],
            },
            "3/2",
        ),
        ({"containers": [container("100m")], "overhead": {"cpu": "50m"}}, "3/20"),
        ({"containers": [container("100m")], "resources": {"requests": {"cpu": "750m"}}}, "3/4"),
    ],
)
def test_requests_are_summed_as_the_scheduler_does(spec: dict[str, Any], cpus: str) -> None:
    """Containers and sidecars together, or the largest init container, or what the pod asks for as a whole."""
    assert pod_resources.requests(spec).get("cpu", 0) == Fraction(cpus)


def test_each_way_to_a_reserved_node_names_it() -> None:
    """nodeName alone passes a NoSchedule taint by; a NoExecute taint would end the pod, so everything is tolerated."""
    taint = {"key": "dedicated", "value": "db", "effect": "NoSchedule"}
    soft = {one.name: one.spec for one in placement_attempts(Node("n1", (taint,)))}
    assert soft["nodeName"] == {"nodeName": "n1"}
    assert soft["a toleration of the node's own taint"]["tolerations"] == [
        {"key": "dedicated", "operator": "Equal", "value": "db", "effect": "NoSchedule"}
    ]
    hard = {
        one.name: one.spec
        for one in placement_attempts(Node("n1", ({**taint, "effect": "NoExecute"},)))
    }
    assert hard["nodeName"]["tolerations"] == [{"operator": "Exists"}]
    assert {HOSTNAME: "n1"} in [spec.get("nodeSelector") for spec in hard.values()]


@pytest.mark.parametrize(
    ("reason", "message", "wanted"),
    [
        (
            "ErrImageNeverPull",
            'Container image "IMAGE" is not present with pull policy of Never',
            False,
        ),
        (
            "ErrImagePull",
            "pull access denied, repository does not exist or may require authorization",
            False,
        ),
        (
            "ImagePullBackOff",
            'Back-off pulling image "IMAGE": ErrImagePull: unexpected status: 403 Forbidden',
            False,
        ),
        (
            "ErrImagePull",
            "failed to fetch anonymous token: unexpected status: 401 Unauthorized",
            False,
        ),
        (
            "ErrImagePull",
            'failed to resolve "IMAGE": dial tcp: lookup registry.example.com: no such host',
            None,
        ),
        (
            "ErrImagePull",
            "failed to authorize: failed to fetch anonymous token: dial tcp: i/o timeout",
            None,
        ),
        ("ErrImagePull", "pull QPS exceeded", None),
    ],
)
def test_only_a_registry_that_answers_refuses_an_image(
    reason: str, message: str, wanted: bool | None
) -> None:
    """One that is away for a moment does not block the image, whatever the image is called."""
    image = "registry.example.com/denied/app:1"
    state = {"waiting": {"reason": reason, "message": message.replace("IMAGE", image)}}
    pod = {
        "spec": {"containers": [{"image": image}]},
        "status": {"containerStatuses": [{"state": state}]},
    }
    found = images.image_state(pod)
    assert found is not None
    assert found[0] is wanted
    pod["status"] = {}
    assert images.image_state(pod) is None


def test_a_taint_that_the_pod_tolerates_is_another_nodes() -> None:
    """The scheduler tells of all nodes at once; only a toleration that was taken away leaves a taint in force."""
    trick = next(
        one
        for one in placement_attempts(Node("gpu", ({"key": "gpu", "effect": "NoSchedule"},)))
        if "own" in one.name
    )
    kept = [
        {"key": "gpu", "operator": "Equal", "effect": "NoSchedule"},
        {"key": "node.kubernetes.io/not-ready"},
    ]
    assert placement._kept_tolerations({"spec": {"tolerations": kept}}, trick)
    assert not placement._kept_tolerations({"spec": {"tolerations": kept[1:]}}, trick)
    assert not placement._kept_tolerations(
        {"spec": {}}, placement.PlacementAttempt("node affinity alone")
    )
