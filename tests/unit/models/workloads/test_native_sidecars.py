"""A sidecar gives the same result in ``containers`` and in ``initContainers``."""

import pytest

from pytest_k8sha.checks.availability.workloads.pod_specs import container_probes
from pytest_k8sha.models.backups.claims import Claim, _is_scratch
from pytest_k8sha.models.workloads import state
from tests.unit.workload_sample import bad, inventory, service, thing, workload

DATA = {"name": "data", "persistentVolumeClaim": {"claimName": "web"}}


@pytest.fixture(params=["regular", "native"])
def with_sidecar(request):
    def build(**fields):
        main = {"name": "web", "image": "web:1"}
        sidecar = {"name": "helper", "image": "helper:1", **fields}
        pod = {"containers": [main], "volumes": [DATA]}
        if request.param == "native":
            pod["initContainers"] = [sidecar | {"restartPolicy": "Always"}]
        else:
            pod["containers"].append(sidecar)
        return workload(pod=pod)

    return build


def test_a_sidecar_that_serves_requests_needs_probes(with_sidecar):
    web = with_sidecar(ports=[{"containerPort": 8443, "hostPort": 443}])
    [finding] = bad(container_probes.probes(inventory(web)))
    assert "[name=helper].readinessProbe" in finding.remedy


def test_the_metrics_port_of_a_sidecar_gets_no_requests(with_sidecar):
    web = with_sidecar(image="kube-rbac-proxy:1", ports=[{"containerPort": 9102}])
    subject = inventory(web, services=[service(ports=[{"port": 9102}])])
    assert not subject.gets_requests(web)


def test_a_sidecar_with_a_claim_can_be_a_database(with_sidecar):
    assert state.is_database(with_sidecar(image="postgres:17"))


def test_a_claim_in_which_a_sidecar_keeps_data_is_not_temporary(with_sidecar):
    web = with_sidecar(volumeMounts=[{"name": "data", "mountPath": "/srv/uploads"}])
    web.containers[0]["volumeMounts"] = [{"name": "data", "mountPath": "/cache"}]
    assert not _is_scratch(Claim(thing("PersistentVolumeClaim"), pods=[{"spec": web.pod}]))
