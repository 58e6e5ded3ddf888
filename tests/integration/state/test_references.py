"""Selectors, ports, calls and unique names on a real API server. Each mutant has its own namespace in one cluster."""

from __future__ import annotations

import json

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import Run, Verdict
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import eventually
from tests import detection
from tests.conftest import kept
from tests.integration.helpers.commands import Home
from tests.integration.setups.helpers.lab import Lab

GOOD = manifests.load([bundled("fixtures", "workloads", "references.yaml")])
MUTANTS = {m.name: m for m in mutants.load([bundled("fixtures", "mutants", "references")]).values()}
CHECKS = sorted({check for mutant in MUTANTS.values() for check in mutant.checks})


@pytest.fixture(scope="module")
def shops(tmp_path_factory):
    base = tmp_path_factory.mktemp("references")
    with kept(base / "kept", "lab=local,nodes=2,zones=2") as local:
        cluster = Cluster(
            local.state, LocalProvider(), run=Run("r-lab", "test", 2**31), private=base
        )
        cluster.apply(GOOD)
        for name, mutant in MUTANTS.items():
            texts = map(json.dumps, mutant.changed(GOOD))
            cluster.apply(
                [json.loads(text.replace("shop", name)) for text in texts if "shop" in text]
            )

        # The disruption controller confirms that it cannot count the pods of a DaemonSet.
        namespace = "budget-of-a-daemon-set"
        eventually(
            lambda: cluster.resource("policy/v1", "PodDisruptionBudget").get("logs", namespace),
            accept=lambda budget: (
                condition(budget, "DisruptionAllowed").get("reason") == "SyncFailed"
            ),
            what="the budget fails",
            timeout=180,
        )
        eventually(
            lambda: cluster.resource("apps/v1", "DaemonSet").get("logs", namespace),
            accept=lambda daemon_set: bool(value_at(daemon_set, "status.desiredNumberScheduled")),
            what="the DaemonSet has a status",
            timeout=180,
        )
        yield Lab(cluster, local.kubeconfig, Home(base / "user"))


@pytest.fixture(scope="module")
def results(shops):
    return shops.run(*CHECKS)


@pytest.mark.parametrize("name", MUTANTS)
def test_the_mutant_fails_its_check(results, name):
    detection.assert_detected(MUTANTS[name], results, {name: "shop"})


def test_the_good_set_up_passes_next_to_the_mutants(shops):
    checks = [check for check in CHECKS if check != "AVL-PDB-002"]  # it has no budget
    results = shops.run(*checks, "--namespace", "shop")
    assert {check: results[check].verdict for check in checks} == dict.fromkeys(
        checks, Verdict.PASSED
    )
