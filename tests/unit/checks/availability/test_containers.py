"""Rules over containers."""

from __future__ import annotations

from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.checks.availability.workloads import references
from pytest_k8sha.checks.availability.workloads.disruptions import updates
from pytest_k8sha.checks.availability.workloads.pod_placement import spread
from pytest_k8sha.checks.availability.workloads.pod_specs import (
    container_probes,
    container_shutdown,
    containers,
)
from pytest_k8sha.core.kubernetes.image_names import split_image
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from tests import detection
from tests.unit.workload_sample import bad, inventory, service, thing, verdicts, workload

PORT = {"name": "http", "containerPort": 8080}
ALL = {
    "readinessProbe": {"httpGet": {"path": "/r", "port": "http"}},
    "livenessProbe": {"httpGet": {"path": "/l", "port": "http"}},
    "startupProbe": {"httpGet": {"path": "/l", "port": "http"}},
}


def pod(*given_: dict[str, Any], **more: Any) -> dict[str, Any]:
    return {"containers": [{"name": f"c{n}", **one} for n, one in enumerate(given_)], **more}


def test_probes_are_asked_of_the_container_behind_the_service() -> None:
    """Probes of a sidecar do not count, whether the port is given by name or by number, and the message says so."""
    found = workload(pod=pod({"ports": [PORT]}, {"ports": [{"containerPort": 15001}], **ALL}))
    for target in ("http", 8080):
        seen = list(
            container_probes.probes(
                inventory(found, services=[service(ports=[{"port": 80, "targetPort": target}])])
            )
        )
        assert [(one.subject, one.verdict) for one in seen] == [
            ("Deployment shop/web container c0", Verdict.FAILED)
        ]
        assert "sidecar c1" in seen[0].seen


@pytest.mark.parametrize("absent", list(ALL))
def test_each_kind_of_probe_is_asked_for(absent: str) -> None:
    """Any one of the three that is missing is named, with its field; the startup probe where a slow start is killed."""
    probes = {name: {**probe, "periodSeconds": 5} for name, probe in ALL.items() if name != absent}
    (seen,) = container_probes.probes(inventory(workload(pod=pod({"ports": [PORT], **probes}))))
    assert f"no {absent}" == seen.seen
    assert f"spec.template.spec.containers[name=c0].{absent}" in seen.remedy


@pytest.mark.parametrize(
    ("live", "verdict"),
    [
        # As of ingress-nginx's chart.
        ({"initialDelaySeconds": 10, "failureThreshold": 5, "periodSeconds": 10}, Verdict.PASSED),
        ({"initialDelaySeconds": 1, "failureThreshold": 3}, Verdict.PASSED),  # as of podinfo's
        ({}, Verdict.PASSED),
        ({"failureThreshold": 2}, Verdict.FAILED),
        ({"initialDelaySeconds": 20, "periodSeconds": 3}, Verdict.FAILED),
    ],
)
def test_a_patient_liveness_probe_needs_no_startup_probe(
    live: dict[str, Any], verdict: Verdict
) -> None:
    """A container that starts within initialDelaySeconds + failureThreshold * periodSeconds needs none
    (https://kubernetes.io/docs/concepts/configuration/liveness-readiness-startup-probes/)."""
    probes = {**ALL, "livenessProbe": {**ALL["livenessProbe"], **live}, "startupProbe": None}
    (seen,) = container_probes.probes(inventory(workload(pod=pod({"ports": [PORT], **probes}))))
    assert seen.verdict is verdict


def test_without_a_named_port_the_named_container_counts() -> None:
    """Pods that declare no port are judged by their default container, else by the first."""
    both = pod({}, ALL)
    assert bad(container_probes.probes(inventory(workload(pod=both), services=[service()])))
    named = workload(pod=both)
    named.obj["spec"]["template"]["metadata"]["annotations"] = {
        "kubectl.kubernetes.io/default-container": "c1"
    }
    assert not bad(container_probes.probes(inventory(named, services=[service()])))


def test_a_worker_that_must_not_run_twice_is_right_alone() -> None:
    """It gets no requests, and an update stops it before it starts the next one. With a host port it would serve."""
    rules = (
        container_probes.probes,
        partial(references.replicas, least=2),
        updates.rollout,
        spread.losses,
    )

    def judged(strategy: str, **container: Any) -> list[Verdict]:
        worker = workload(pod=pod(container), replicas=1, strategy={"type": strategy})
        return [next(iter(rule(inventory(worker)))).verdict for rule in rules]

    assert judged("Recreate") == [Verdict.NOT_EVALUATED] * 4
    assert judged("Recreate", ports=[PORT])[:3] == [Verdict.NOT_EVALUATED] * 3
    assert judged("Recreate", ports=[{**PORT, "hostPort": 80}])[:3] == [Verdict.FAILED] * 3
    assert judged("RollingUpdate")[:2] == [Verdict.NOT_EVALUATED, Verdict.NOT_EVALUATED]


@pytest.mark.parametrize(
    ("change", "verdict"),
    [
        ({}, Verdict.FAILED),
        # as Kubernetes documents: the same question, later
        ({"failureThreshold": 6}, Verdict.PASSED),
        ({"periodSeconds": 5}, Verdict.FAILED),
        ({"httpGet": {"path": "/other", "port": "http"}}, Verdict.PASSED),
        # The default, written out.
        ({"httpGet": {"path": "/r", "port": "http", "scheme": "HTTP"}}, Verdict.FAILED),
        ({"httpGet": {"path": "/r", "port": 8080}}, Verdict.FAILED),  # the same port by its number
    ],
)
def test_liveness_and_readiness_differ(change: dict[str, Any], verdict: Verdict) -> None:
    """The same question at the same time is a breach; a slower one is not."""
    live = {**ALL["readinessProbe"], **change}
    probes = {"ports": [PORT], "readinessProbe": ALL["readinessProbe"], "livenessProbe": live}
    assert [
        one.verdict
        for one in container_probes.distinct_probes(inventory(workload(pod=pod(probes))))
    ] == [verdict]


def test_equal_tcp_probes_restart_nothing_for_a_slow_dependency() -> None:
    """A port that listens takes connections while the program waits for its database."""
    probe = {"tcpSocket": {"port": 8080}}
    probes = {"ports": [PORT], "readinessProbe": probe, "livenessProbe": probe}
    assert [
        result.verdict
        for result in container_probes.distinct_probes(inventory(workload(pod=pod(probes))))
    ] == [Verdict.PASSED]


def test_containers_without_both_probes_are_not_compared() -> None:
    """The check is not evaluated for them, and not inconclusive; another check asks for the probes."""
    (result,) = container_probes.distinct_probes(
        inventory(workload(pod=pod({"livenessProbe": ALL["livenessProbe"]})))
    )
    assert result.verdict is Verdict.NOT_EVALUATED


@pytest.mark.parametrize(
    ("hook", "seconds"),
    [
        ({"sleep": {"seconds": 10}}, 10),
        ({"exec": {"command": ["sleep", "5"]}}, 5),
        ({"exec": {"command": ["sh", "-c", "nginx -s quit; sleep 2m"]}}, 120),
        ({"exec": {"command": ["sh", "-c", "sleep 1.5 && sleep 2"]}}, 3.5),
        ({"exec": {"command": ["sleep", "0"]}}, 0),
        ({"exec": {"command": ["/drain"]}}, None),
        ({"httpGet": {"path": "/quit"}}, None),
        ({"exec": {}}, None),
    ],
)
def test_how_long_a_hook_lasts(hook: dict[str, Any], seconds: float | None) -> None:
    """The native sleep, and the sleep of a shell; another command's time is not known."""
    assert container_shutdown.pre_stop_seconds(hook) == seconds


@pytest.mark.parametrize(
    ("hook", "verdict", "says"),
    [
        ({"sleep": {"seconds": 5}}, Verdict.PASSED, ""),
        ({"sleep": {"seconds": 0}}, Verdict.FAILED, "lasts 0 s"),
        (
            {"exec": {"command": ["nginx", "-s", "quit"]}},
            Verdict.INCONCLUSIVE,
            "preStop is exec nginx [redacted]",
        ),
        (
            {"exec": {"command": ["/wait-shutdown"]}},
            Verdict.PASSED,
            "stops ingress-nginx gracefully",
        ),
    ],
)
def test_a_hook_that_is_not_seen_to_wait_is_no_pass(
    hook: dict[str, Any], verdict: Verdict, says: str
) -> None:
    """No time at all is a breach; of a command whose time is unknown it is open."""
    made, judge = pod({"ports": [PORT], "lifecycle": {"preStop": hook}}), Judge()
    judge.add(container_shutdown.shutdown(inventory(workload(pod=made), services=[service()])))
    assert judge.conclude()[0] is verdict
    assert says in judge.findings[0].seen


@pytest.mark.parametrize(
    ("grace", "verdict"),
    [
        (None, Verdict.PASSED),
        (10, Verdict.FAILED),
        (9, Verdict.FAILED),
        (11, Verdict.PASSED),
        (0, Verdict.FAILED),
    ],
)
def test_grace_is_longer_than_the_hook(grace: int | None, verdict: Verdict) -> None:
    """The default is 30 s; equal is too short, since the program has not been told to stop yet."""
    made = pod({"ports": [PORT], "lifecycle": {"preStop": {"sleep": {"seconds": 10}}}})
    if grace is not None:
        made["terminationGracePeriodSeconds"] = grace
    assert [
        one.verdict
        for one in container_shutdown.shutdown(inventory(workload(pod=made), services=[service()]))
    ] == [verdict]


def test_only_a_container_that_serves_must_wait() -> None:
    """Without a Service there is no request to wait for."""
    assert [
        one.verdict for one in container_shutdown.shutdown(inventory(workload(pod=pod({}))))
    ] == [Verdict.NOT_EVALUATED]


def test_ports_for_metrics_alone_are_no_service() -> None:
    """A controller whose Service and ports are there for its metrics gets no requests that an update can lose, and may
    run alone. One port for users makes it a service."""
    ports = [
        {"name": "http-metrics", "containerPort": 9402},
        {"name": "healthz", "containerPort": 9403},
    ]
    probes = {"readinessProbe": ALL["livenessProbe"], "livenessProbe": ALL["livenessProbe"]}
    worker = workload(
        pod=pod({"ports": ports, **probes}), replicas=1, strategy={"type": "Recreate"}
    )
    metrics = service(ports=[{"port": 9402, "targetPort": "http-metrics"}])
    observed = inventory(worker, services=[metrics])
    rules = (
        container_probes.probes,
        container_shutdown.shutdown,
        container_probes.distinct_probes,
        partial(references.replicas, least=2),
    )
    assert [result.verdict for rule in rules for result in rule(observed)] == [
        Verdict.NOT_EVALUATED
    ] * 4
    served = inventory(worker, services=[metrics, service("web")])
    assert [result.verdict for rule in rules for result in rule(served)] == [
        Verdict.PASSED,
        Verdict.FAILED,
        Verdict.FAILED,
        Verdict.FAILED,
    ]


def test_resources_may_come_from_a_limit_range() -> None:
    """What the LimitRange of the namespace fills in is there; what it does not is named."""
    limits = thing("LimitRange", limits=[{"type": "Container", "defaultRequest": {"cpu": "1"}}])
    given_ = {"resources": {"limits": {"memory": "1Gi"}}}  # a limit is the request, too
    found = inventory(workload(pod=pod(given_)), limits=[limits])
    assert not bad(containers.resources(found))
    found.limits = []
    assert detection.codes(containers.resources(found)) == ["missing-resources:requests.cpu"]


def test_limit_ranges_add_up() -> None:
    """What one of a namespace says nothing of is filled in by another one."""
    given_ = [{"default": {"memory": "1Gi"}}, {"defaultRequest": {"cpu": "1m"}}]
    ranges = [
        thing("LimitRange", str(n), limits=[{"type": "Container", **one}])
        for n, one in enumerate(given_)
    ]
    for limits in (ranges, ranges[::-1]):
        assert not bad(containers.resources(inventory(workload(pod=pod({})), limits=limits)))


def test_a_request_of_nothing_is_none() -> None:
    """The scheduler keeps no room for 0, and a memory limit of 0 is no limit; a LimitRange does not fill them in."""
    limits = thing(
        "LimitRange", limits=[{"type": "Container", "default": {"cpu": "1", "memory": "1Gi"}}]
    )
    given_ = {"requests": {"cpu": "0", "memory": "0Mi"}, "limits": {"memory": "0"}}
    for ranges in ([], [limits]):
        found = inventory(workload(pod=pod({"resources": given_})), limits=ranges)
        assert detection.codes(containers.resources(found)) == [
            "missing-resources:limits.memory,requests.cpu,requests.memory"
        ]


def test_native_sidecars_need_resources_and_plain_init_containers_do_not() -> None:
    """An init container that goes on running takes resources as long as the pod does."""
    made = pod(
        {"resources": {"requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"memory": "1Gi"}}}
    )
    made["initContainers"] = [{"name": "setup"}, {"name": "mesh", "restartPolicy": "Always"}]
    seen = bad(containers.resources(inventory(workload(pod=made))))
    assert [one.subject for one in seen] == ["Deployment shop/web container mesh"]
    assert "initContainers[name=mesh]" in seen[0].remedy


@given(st.text("ab/:@.", max_size=12))
def test_any_text_is_an_image_reference_of_some_sort(image: str) -> None:
    """No reference makes the rule raise, and only a text without tag or with latest is refused."""
    (seen,) = containers.images(inventory(workload(pod=pod({"image": image}))))
    is_pinned = not split_image(image).is_latest
    assert seen.verdict is (Verdict.PASSED if is_pinned else Verdict.FAILED)


def test_init_containers_have_images_too() -> None:
    """An init container by latest changes what the pod starts from."""
    made = {**pod({"image": "a:1"}), "initContainers": [{"name": "setup", "image": "b:latest"}]}
    results = list(containers.images(inventory(workload(pod=made))))
    assert verdicts(results) == {
        "Deployment shop/web container c0": Verdict.PASSED,
        "Deployment shop/web container setup": Verdict.FAILED,
    }
    assert results[1].location.field == "spec.template.spec.initContainers[name=setup].image"
    assert results[1].location.field in results[1].remedy


def test_the_remedy_for_a_single_worker_names_recreate() -> None:
    """Only manifests that may lack its Service report it. A rolling update runs it twice."""
    manifests: Any = SimpleNamespace(shows_services=lambda _: False)
    (rolling,) = references.replicas(
        inventory(workload(pod=pod({"ports": []}), replicas=1)), 2, manifests
    )
    assert (rolling.verdict, "spec.strategy.type: Recreate" in rolling.remedy) == (
        Verdict.FAILED,
        True,
    )
    (serving,) = references.replicas(inventory(workload(replicas=1), services=[service("web")]), 2)
    assert (serving.verdict, serving.code) == (Verdict.FAILED, "single-replica")
    assert ("spec.replicas: 2" in serving.remedy, "Recreate" in serving.remedy) == (True, False)


@pytest.mark.parametrize("zero", [0, "0"])
def test_a_request_of_zero_does_not_default_to_the_limit(zero: int | str) -> None:
    resources = {"requests": {"cpu": zero}, "limits": {"cpu": 1, "memory": "1Gi"}}
    subject = workload(pod={"containers": [{"name": "web", "resources": resources}]})

    results = containers.resources(inventory(subject))

    assert [result.code for result in results] == ["missing-resources:requests.cpu"]
