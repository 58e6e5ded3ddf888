"""A Service's labels and target ports must be in a running pod, or in a template that is being rolled out."""

from __future__ import annotations

from copy import deepcopy
from dataclasses import replace

import pytest

from pytest_k8sha.checks.availability.networking.selector_targets import selectors
from pytest_k8sha.core.model import Verdict
from tests.unit.workload_sample import inventory, pods, service, workload

WITH_PORT = {"containers": [{"name": "web", "ports": [{"name": "http", "containerPort": 8080}]}]}
ON_DELETE = {"kind": "StatefulSet", "updateStrategy": {"type": "OnDelete"}}


def partition(number):
    return {"kind": "StatefulSet", "updateStrategy": {"rollingUpdate": {"partition": number}}}


def judged(running, *workloads):
    [finding] = selectors(inventory(*workloads, services=[service()], pods=running))
    return finding


@pytest.mark.parametrize("spec", [{"paused": True}, ON_DELETE, partition(3)])
class TestWithoutARollout:
    def test_a_port_that_no_pod_has_fails(self, spec):
        web = workload(pod=WITH_PORT, **spec)

        finding = judged(pods(web, "a", "b", "c"), web)

        assert finding.is_failed
        assert finding.code == "undeployed-target-port:http"

    def test_one_pod_with_the_port_is_enough(self, spec):
        web = workload(pod=WITH_PORT, **spec)
        running = pods(web, "a", "b", "c")
        running[-1]["spec"] |= WITH_PORT

        assert judged(running, web).is_passed

    @pytest.mark.parametrize("target", ["http", 8080])
    def test_a_label_that_no_pod_has_fails(self, spec, target):
        web = workload(pod=WITH_PORT, **spec)
        running = deepcopy(pods(web, "a", "b", "c"))
        changed = deepcopy(service())
        web.obj["spec"]["template"]["metadata"]["labels"] = {**web.labels, "version": "2"}
        changed["spec"]["selector"]["version"] = "2"
        changed["spec"]["ports"][0]["targetPort"] = target

        [finding] = selectors(inventory(replace(web), services=[changed], pods=running))

        assert finding.is_failed
        assert finding.code == "selects-no-pod"

    @pytest.mark.parametrize(
        ("numbers", "verdict"),
        [([9000], Verdict.INCONCLUSIVE), ([8080], Verdict.PASSED), ([], Verdict.PASSED)],
    )
    def test_a_number_is_compared_with_the_running_pods(self, spec, numbers, verdict):
        web = workload(pod=WITH_PORT, **spec)
        running = pods(web, "a", "b", "c")
        ports = [{"containerPort": number} for number in numbers]
        for pod in running:
            pod["spec"]["containers"] = [{"name": "web", "ports": ports}]
        by_number = deepcopy(service())
        by_number["spec"]["ports"][0]["targetPort"] = 8080

        [finding] = selectors(inventory(web, services=[by_number], pods=running))

        assert finding.verdict is verdict

    def test_a_manifest_is_judged_by_its_template(self, spec):
        assert judged([], workload(pod=WITH_PORT, **spec)).is_passed


@pytest.mark.parametrize("spec", [{}, partition(2), {**ON_DELETE, "replicas": 4}])
def test_a_port_that_the_next_pod_will_have_passes(spec):
    web = workload(pod=WITH_PORT, **spec)
    assert judged(pods(web, "a", "b", "c"), web).is_passed


def test_an_operator_may_still_replace_the_pods():
    web = workload(pod=WITH_PORT, **ON_DELETE)
    web.obj["metadata"]["ownerReferences"] = [{"kind": "Database", "name": "web"}]

    assert judged(pods(web, "a", "b", "c"), web).verdict is Verdict.INCONCLUSIVE


def test_a_workload_at_zero_does_not_give_its_port_to_another():
    web = workload()
    old = workload("old", pod=WITH_PORT, labels=web.labels, replicas=0)

    assert judged(pods(web, "a"), web, old).is_failed


def test_an_application_that_is_scaled_to_zero_passes():
    assert judged([], workload(pod=WITH_PORT, replicas=0)).is_passed
