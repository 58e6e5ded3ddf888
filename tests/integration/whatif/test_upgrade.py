"""The checks of ``--upgrade`` on a real API server of 1.34, which still serves the alpha APIs that 1.35 removes."""

from __future__ import annotations

import json

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.core.kubernetes.well_known_labels import CONTROL_PLANE, MASTER
from pytest_k8sha.core.model import Impact
from pytest_k8sha.results import load
from pytest_k8sha.whatif.upgrade import removed_apis
from pytest_k8sha.whatif.upgrade.api_usage import LAST_APPLIED
from tests import detection
from tests.conftest import kept
from tests.integration.helpers.commands import ROOT, Home

MUTANTS = [
    m for m in mutants.load([ROOT / "fixtures" / "mutants"]).values() if m.suite == "upgrade"
]
SOURCE = "lab=local,kubernetes=1.34.3,apiserver-args=runtime-config=api/all=true"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    user = Home(tmp_path_factory.mktemp("upgrade"))
    with kept(user.state, SOURCE):
        yield user


def check(home, target, provider="context"):
    cluster = f"prod={provider}:lab,kubeconfig={home.kept('lab').state.kubeconfig}"
    done = home.run("whatif", "--cluster", cluster, "--upgrade", target, "--skip", "AVL-WIF-003")
    assert done.code in {0, 1}, done.stderr
    return {
        result.name: result for result in load([home.work / "k8sha-out" / "record.jsonl"]).results
    }


def findings(result, verdict="failed"):
    return [f"{f.subject} {f.seen}" for f in result.findings if f.verdict == verdict]


def test_the_server_serves_no_api_that_the_table_lists_as_removed(home):
    served = {(kind.api_version, kind.plural) for kind in home.kept("lab").client.discovery.kinds}
    removals = removed_apis.between(0, 34)
    assert not served & {(r.api_version, r.plural) for r in removals}
    assert {(r.successor, r.plural) for r in removals if r.is_converted} <= served


def test_a_new_cluster_passes_and_each_mutant_fails_on_the_cluster_and_its_twin_until_its_remedy(
    home,
):
    good = check(home, "1.35")
    assert [result.verdict for result in good.values()] == ["passed"] * 4, good
    cluster = home.kept("lab", Impact.DISRUPT)
    cluster.await_namespace("kube-system")
    cluster.apply([obj for mutant in MUTANTS for obj in mutant.overlay])
    old = {"apiVersion": "storage.k8s.io/v1alpha1", "kind": "VolumeAttributesClass"}
    applied = {LAST_APPLIED: json.dumps(old)}
    cluster.resource(*old.values()).patch("fast", {"metadata": {"annotations": applied}})
    live, twin = check(home, "1.35"), check(home, "1.35", "twin")
    assert {mutant.checks[0] for mutant in MUTANTS} == good.keys()
    for mutant in MUTANTS:
        detection.assert_detected(mutant, live)
        detection.assert_detected(mutant, twin)
    assert any("v1alpha1 volumeattributesclasses" in text for text in findings(live["AVL-UPG-001"]))
    assert any("deprecated_apis" in text for text in findings(twin["AVL-UPG-001"], "not evaluated"))

    # The remedies: remove the traces of a retired client, and select the label that replaces the obsolete one.
    classes = cluster.resource("storage.k8s.io/v1", "VolumeAttributesClass")
    (finding,) = [
        f for f in live["AVL-UPG-001"].findings if f.subject == "VolumeAttributesClass fast"
    ]
    entries = [
        e
        for e in classes.get("fast")["metadata"]["managedFields"]
        if "alpha" not in e["apiVersion"]
    ]
    annotations = {key: None for key in applied if key in finding.remedy}
    classes.patch("fast", {"metadata": {"managedFields": entries, "annotations": annotations}})
    cluster.resource("v1", "Node").patch("node-0", {"metadata": {"labels": {CONTROL_PLANE: ""}}})
    selector = {"scheduling": {"nodeSelector": {MASTER: None, CONTROL_PLANE: ""}}}
    cluster.resource("node.k8s.io/v1", "RuntimeClass").patch("system", selector)
    corrected = check(home, "1.35")
    assert corrected["AVL-UPG-004"].verdict == "passed"
    assert not any(finding.subject in text for text in findings(corrected["AVL-UPG-001"]))
