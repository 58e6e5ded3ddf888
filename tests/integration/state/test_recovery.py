"""The checks of future pods, of what a restart depends on, and of new nodes, with the real scheduler."""

from __future__ import annotations

from pathlib import Path

import pytest

from pytest_k8sha import results as reports
from pytest_k8sha.checks import mutants
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results.problems.grouping import object_problems
from tests import detection
from tests.integration.setups.conftest import lab  # noqa: F401

FOLDER = Path(__file__).parents[3] / "fixtures" / "mutants"
MUTANTS = [mutant for mutant in mutants.load([FOLDER]).values() if mutant.suite == "recovery"]
APP = {"name": "app", "image": "app:1"}
ONLY_PLACE = {
    "nodeSelector": {HOSTNAME: "node-1"},
    "containers": [APP | {"ports": [{"containerPort": 9000, "hostPort": 9000}]}],
}
"""Only one such pod fits into the cluster."""
SUPPORT = """
{apiVersion: v1, kind: Namespace, metadata: {name: full}}
---
{apiVersion: v1, kind: ResourceQuota, metadata: {name: pods, namespace: full}, spec: {hard: {pods: '1'}}}
---
{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: urgent}, value: 10}
---
{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: patient}, value: 10, preemptionPolicy: Never}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: late}
provisioner: disks.example.com
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: unbound, namespace: default}
spec: {storageClassName: late, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"""


def manifest(api_version, kind, name, namespace, spec):
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}


def cron_job(name, namespace="default", **pod):
    template = {"spec": {"restartPolicy": "Never", "containers": [APP], **pod}}
    spec = {"schedule": "0 3 29 2 *", "jobTemplate": {"spec": {"template": template}}}
    return manifest("batch/v1", "CronJob", name, namespace, spec)


def autoscaled(name, namespace="default", kind="Deployment", **pod):
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [APP], **pod}}
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template}
    target = {"apiVersion": "apps/v1", "kind": kind, "name": name}
    scaling = {"scaleTargetRef": target, "maxReplicas": 3}
    return [
        manifest("apps/v1", kind, name, namespace, spec),
        manifest("autoscaling/v2", "HorizontalPodAutoscaler", name, namespace, scaling),
    ]


OBJECTS = [
    *autoscaled("web"),
    *autoscaled("queue", kind="StatefulSet"),
    *autoscaled("holder", **ONLY_PLACE),
    *autoscaled("api", "full"),
    cron_job("report", "full"),
    cron_job("plain"),
    cron_job("nowhere", nodeSelector={"pool": "gone"}),
    cron_job("no-account", serviceAccountName="gone"),
    cron_job(
        "claim", volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "unbound"}}]
    ),
    *(cron_job(f"rival-{n}", **ONLY_PLACE | {"nodeSelector": {HOSTNAME: "node-2"}}) for n in "ab"),
    *(cron_job(f"urgent-{n}", priorityClassName="urgent", **ONLY_PLACE) for n in "ab"),
    cron_job("waiting", priorityClassName="patient", **ONLY_PLACE),
]


@pytest.fixture(scope="module")
def answer(lab):  # noqa: F811
    """The output folder of one `k8sha whatif`."""
    overlays = [obj for mutant in MUTANTS for obj in mutant.overlay]
    nodes = lab.cluster.resource("v1", "Node")
    for obj in overlays:
        if obj["kind"] == "Node":  # applying it would drop its status
            nodes.create(obj)

    lab.apply(SUPPORT)
    lab.cluster.apply([*OBJECTS, *(obj for obj in overlays if obj["kind"] != "Node")])

    pods = lab.cluster.resource("v1", "Pod")
    quotas = lab.cluster.resource("v1", "ResourceQuota")
    eventually(lambda: sum(map(is_ready, pods.list())) == 7, timeout=180)
    eventually(lambda: all(map(is_ready, nodes.list())), timeout=180)
    eventually(lambda: quotas.list("full")[0]["status"].get("used") == {"pods": "1"}, timeout=180)

    out = lab.home.work / "out"
    cluster = f"--cluster=x=context:lab,kubeconfig={lab.kubeconfig}"
    done = lab.home.run("whatif", cluster, "--skip=AVL-WIF-002,AVL-WIF-003", "--out", out)
    assert done.code == 1, done.stdout + done.stderr
    return out


@pytest.fixture(scope="module")
def model(answer):
    return reports.load([answer / "record.jsonl"])


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_the_mutant_is_detected(mutant, model):
    detection.assert_detected(mutant, {result.check: result for result in model.results})


def test_each_future_pod_is_judged_alone_on_the_unchanged_cluster(model):
    (result,) = (result for result in model.results if result.check == "AVL-WIF-006")

    assert {f.object.name: f.code or str(f.verdict) for f in result.findings} == {
        **dict.fromkeys(["web", "queue", "plain", "claim", "rival-a", "rival-b"], "passed"),
        **dict.fromkeys(["holder", "api"], "cannot-scale-up"),
        **dict.fromkeys(["urgent-a", "urgent-b"], "preempts-workloads"),
        **dict.fromkeys(["nowhere", "waiting"], "next-pod-unschedulable"),
        **dict.fromkeys(["report", "no-account"], "next-pod-rejected"),
        "dump": "repelled-by-anti-affinity",
    }


@pytest.mark.parametrize("name", ["dump", "nowhere", "report", "no-account"])
def test_a_cron_job_that_two_checks_report_is_one_problem(model, name):
    (problem,) = (problem for problem in object_problems(model) if problem.ref.name == name)

    assert len(problem.checks) == 2


def test_no_check_of_placement_passes_the_repelled_cron_job(model):
    for result in model.results:
        if result.check in {"AVL-STA-006", "AVL-STA-007"}:
            passed = [f.subject for f in result.findings if f.verdict == "passed"]
            assert "CronJob default/dump" not in passed
            assert "CronJob default/plain" in passed


@pytest.mark.parametrize("file", ["whatif.md", "index.html"])
def test_the_answer_has_the_outages_that_are_no_problem(answer, file):
    text = (answer / file).read_text()

    for dependency in ("registry", "the cluster DNS", "the control plane"):
        assert f"Without {dependency}" in text
