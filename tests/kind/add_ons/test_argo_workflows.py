"""Drills that start a response workflow on the real Argo Workflows, and the lint rules beside its controller."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.systems.argo_workflows import API_VERSION, GROUP, SYSTEM
from tests import third_party
from tests.drill_files import HEAD
from tests.kind import kind_drills, serving_rig
from tests.kind.databases import database_trials
from tests.unit.systems.test_argo_workflows import REJECTED, changed

SHOP = """
apiVersion: v1
kind: Namespace
metadata: {name: workflow-shop}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: workflow-shop}
spec: {selector: {app: web}, ports: [{port: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: workflow-shop}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: web
        image: %s
        args: [netexec]
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
"""
DRILL = """
clusters: {east: {}}
impact: disrupt
objectives: {rto: %(rto)s, stable: 2s}
probe: {url: "http://web.workflow-shop:8080/", expect: NOW, inside: true, timeout: 1s}
setup:
- {name: Deploy, apply: %(folder)s/shop.yaml}
- {name: Ready, namespace: workflow-shop, wait: {object: deployment/web}}
steps:
- {name: Break, event: fault, apply: %(folder)s/broken.yaml}
- name: Respond
  namespace: response
  timeout: %(timeout)s
  workflow: {%(source)s, parameters: {namespace: workflow-shop, deployment: web}, webhook: webhook, expect: %(expect)s}
- {name: Repair, apply: %(folder)s/shop.yaml}
"""
SCALED_TO_ZERO = {"replicas: 1": "replicas: 0"}
NEVER_READY = {
    "spec:\n  replicas: 1": "spec:\n  strategy: {rollingUpdate: {maxUnavailable: 1}}\n  replicas: 1"
}
NEVER_READY |= {"{port: 8080}, period": "{port: 9}, period"}
SHORT_WAIT = {"--timeout=30s": "--timeout=3s"}


def definition(kind):
    """A kind that the controller watches, and that the data folder does not have."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [{"name": "v1alpha1", "served": True, "storage": True, "schema": schema}]
    names = {"kind": kind, "plural": f"{kind.lower()}s"}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{names['plural']}.{GROUP}"},
        "spec": {"group": GROUP, "names": names, "scope": "Namespaced", "versions": versions},
    }


@pytest.fixture(scope="module")
def cluster(images, request):
    crds = manifests.load([third_party.data("crds/argo-workflows.yaml")])
    image = database_trials.image("argo-workflows", images.shell)
    kinds = {"WorkflowTaskResult", "WorkflowTaskSet", "WorkflowArtifactGCTask"}
    crds += map(definition, kinds - {crd["spec"]["names"]["kind"] for crd in crds})
    files = [
        SYSTEM.fixtures / "good.yaml",
        Path(__file__).parents[1] / "data" / "argo-workflows.yaml",
    ]
    objects, cluster = (
        [*crds, *manifests.load(files, {"image": image})],
        request.getfixturevalue("kind_cluster"),
    )
    try:
        cluster.apply(objects)
        serving_rig.whole(cluster, ["response"])
        yield cluster
    finally:
        for obj in reversed(objects):
            meta = obj["metadata"]
            cluster.resource(obj["apiVersion"], obj["kind"]).delete(
                meta["name"], meta.get("namespace", ""), missing_ok=True
            )


@pytest.fixture
def drill(cluster, images, tmp_path):
    def run(fault, replacements=None, *, expect="success", rto="3m", timeout="3m"):
        shop = broken = SHOP % images.probe
        for old, new in fault.items():
            broken = broken.replace(old, new)
        (tmp_path / "shop.yaml").write_text(shop)
        (tmp_path / "broken.yaml").write_text(broken)
        (tmp_path / "workflow.yaml").write_text(changed(replacements or {}))
        source = (
            f"file: {tmp_path}/workflow.yaml"
            if replacements
            else "template: workflowtemplate/repair"
        )
        values = {
            "folder": tmp_path,
            "source": source,
            "expect": expect,
            "rto": rto,
            "timeout": timeout,
        }
        _, result = kind_drills.run(cluster, images, HEAD + DRILL % values, tmp_path / "home")
        assert (result.end.leftovers, cluster.resource(API_VERSION, "Workflow").list()) == ((), [])
        return result

    return run


def test_the_workflow_repairs_the_service_and_notifies(drill) -> None:
    result = drill(SCALED_TO_ZERO)
    assert (result.verdict, result.steps["2"].details["notified"]) == (Verdict.PASSED, True)
    assert result.objectives["rto"].lo > 1


def test_the_workflow_fails_when_the_service_stays_down(drill) -> None:
    result = drill(NEVER_READY, SHORT_WAIT, expect="failure", rto="excluded")
    assert (result.verdict, result.steps["2"].details["notified"]) == (Verdict.PASSED, True)


def test_a_workflow_that_hides_its_failure_fails_the_drill(drill) -> None:
    result = drill(
        NEVER_READY,
        {**SHORT_WAIT, "        set -e\n": ""},
        expect="failure",
        rto="excluded",
        timeout="60s",
    )
    assert (result.verdict, result.steps["2"].details["notified"]) == (Verdict.FAILED, True)


def test_a_workflow_without_a_notification_fails_the_drill(drill) -> None:
    result = drill(SCALED_TO_ZERO, {"[curl, ": "[echo, "})
    assert (result.verdict, result.steps["2"].details["notified"]) == (Verdict.FAILED, False)


def test_a_workflow_that_hangs_fails_the_drill(drill) -> None:
    result = drill(SCALED_TO_ZERO, {"        set -e\n": "        sleep 600\n"}, timeout="10s")
    assert (result.verdict, result.steps["2"].verdict) == (Verdict.FAILED, Verdict.FAILED)


@pytest.mark.parametrize("code", REJECTED)
def test_the_controller_rejects_what_the_linter_reports(cluster, code) -> None:
    *_, source = yaml.safe_load_all(changed(REJECTED[code]))
    spec, workflows = source["spec"], cluster.resource(API_VERSION, "Workflow")
    spec["arguments"]["parameters"] = [
        {"value": "x", **parameter} for parameter in spec["arguments"]["parameters"]
    ]
    spec["entrypoint"] = (
        "all" if spec["templates"][0]["name"] == "all" else spec.get("entrypoint", "")
    )
    name = nonce("rejected")
    workflows.create({"metadata": {"name": name}, "spec": spec}, "response")
    try:
        # The controller may postpone a new workflow before it validates it.
        status = eventually(
            lambda: workflows.get(name, "response").get("status") or {},
            accept=lambda latest: latest.get("phase", "Pending") != "Pending",
            timeout=60,
        )
    finally:
        workflows.delete(name, "response")
    assert (status["phase"], status["message"].partition(":")[0]) == ("Failed", "invalid spec")
