"""On a healthy set-up of each distribution no read-only availability check fails, and a planted fault is found.

The six set-ups take turns on one control plane, which calls no webhook.
"""

from __future__ import annotations

from collections import Counter

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.local.nodes import connect
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.wait import eventually
from tests.conftest import kept
from tests.integration.helpers.commands import Home
from tests.integration.setups.helpers.lab import Lab
from tests.integration.whatif.helpers import distribution
from tests.integration.whatif.helpers import source_objects as build

SOURCE = "lab=local,nodes=1,node-grace=600,admission-off=MutatingAdmissionWebhook+ValidatingAdmissionWebhook"
OF_THE_LOCAL_SERVERS = ("AVL-API", "AVL-CRT-001")
"""These checks would judge the one API server of the test, whatever the distribution."""
ZONES, NODES, UPGRADE = "AVL-WIF-001", "AVL-WIF-002", "AVL-WIF-003"
WEB, BUDGET = "Deployment shop/web", "PodDisruptionBudget shop/web"
CONTROL_PLANE = ("control plane", "control-plane")


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    base = tmp_path_factory.mktemp("lab")
    with kept(base / "kept", SOURCE) as local:
        private = tmp_path_factory.mktemp("private")
        cluster = Cluster(
            local.state, LocalProvider(), run=Run("r-lab", "test", 2**31), private=private
        )
        yield Lab(cluster, local.kubeconfig, Home(base / "user"))


@pytest.fixture
def client(lab, tmp_path):
    administrator = connect(lab.kubeconfig, tmp_path)
    distribution.remove(administrator)
    return administrator


def make_unready(client, namespace, *names):
    for name in names:
        status = {"conditions": [{"type": "Ready", "status": "False"}]}
        client.resource("v1", "Pod").patch(
            name, {"status": status}, namespace, subresource="status"
        )


def forbid_evictions(client):
    client.resource("policy/v1", "PodDisruptionBudget").patch(
        "web", {"spec": {"maxUnavailable": 0}}, "shop"
    )


def start_a_pod_by_hand(client):
    build.create(
        client,
        [build.manifest("v1", "Pod", "shop/sftp", spec={"containers": [build.container("sftp")]})],
    )
    eventually(
        lambda: client.resource("v1", "Pod").get("sftp", "shop")["status"]["phase"] == "Running",
        timeout=60,
    )


def taint_the_user_pool(client):
    for zone in "abc":
        client.resource("v1", "Node").patch(
            f"user-{zone}", {"spec": {"taints": [build.taint("batch")]}}
        )


def break_an_etcd_member_and_its_guard(client):
    make_unready(client, "openshift-etcd", "etcd-master-c", "etcd-guard-master-c")


def put_two_servers_into_one_zone(client):
    client.resource("v1", "Node").patch("server-b", {"metadata": {"labels": {build.ZONE: "a"}}})


def break_an_etcd_member(client):
    make_unready(client, "kube-system", "etcd-manager-main-control-plane-c")


FAULTS = {
    "eks": (
        forbid_evictions,
        {"AVL-PDB-002": (BUDGET, "blocks-eviction"), UPGRADE: (BUDGET, "eviction-blocked")},
    ),
    "gke": (start_a_pod_by_hand, {NODES: ("Pod shop/sftp", "no-controller")}),
    "aks": (taint_the_user_pool, {"AVL-STA-006": (WEB, "node-taints")}),
    "openshift": (
        break_an_etcd_member_and_its_guard,
        {
            NODES: CONTROL_PLANE,
            UPGRADE: ("PodDisruptionBudget openshift-etcd/etcd-guard", "unhealthy-pods"),
        },
    ),
    "k3s": (put_two_servers_into_one_zone, {ZONES: CONTROL_PLANE}),
    "kops": (break_an_etcd_member, {NODES: CONTROL_PLANE}),
}
CONDITIONAL = {"gke": {ZONES, NODES}}
"""Only GKE can make room for a replacement, by shrinking a balloon pod."""


def failures(result):
    return {
        (finding.subject, finding.code)
        for finding in result.findings
        if finding.verdict == "failed"
    }


@pytest.mark.parametrize("name", FAULTS)
def test_a_healthy_cluster_has_no_failure_and_its_fault_is_found(lab, client, name):
    distribution.install(client, name)
    healthy = lab.run(
        "availability",
        *(f"--skip={check}" for check in OF_THE_LOCAL_SERVERS),
        "--",
        "--k8sha-whatif",
    )
    verdicts = {check: str(result.verdict) for check, result in healthy.items()}
    print(name, dict(Counter(verdicts.values())))  # noqa: T201 - the counts, for `pytest -s`
    assert {
        check: failures(healthy[check]) for check in healthy if verdicts[check] == "failed"
    } == {}
    assert {check for check in healthy if verdicts[check] == "inconclusive"} == CONDITIONAL.get(
        name, set()
    )
    assert {verdicts[check] for check in (ZONES, NODES, UPGRADE)} <= {"passed", "inconclusive"}
    # It has another Service.
    assert verdicts["AVL-DNS-001"] == ("not evaluated" if name == "openshift" else "passed")

    plant, expected = FAULTS[name]
    plant(client)
    broken = lab.run(*expected, "--", "--k8sha-whatif")
    for check, failure in expected.items():
        assert failure in failures(broken[check])
