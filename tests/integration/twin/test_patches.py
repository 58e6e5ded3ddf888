"""`k8sha check` rehearses its patches on a copy, and those that it shows work on the cluster itself."""

from __future__ import annotations

import json
import os
import re
from pathlib import Path

import pytest
import yaml

from pytest_k8sha import results as reports
from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES, Settings
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.whatif.selection import DEFAULT_REHEARSALS
from tests.integration.helpers.commands import Home
from tests.integration.whatif.helpers import source_objects as objects
from tests.mutants import fix_proof

POLICY = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: replicas}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [deployments]}]
  validations: [{expression: "object.metadata.name != 'limited' || object.spec.replicas < 3"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: replicas}
spec: {policyName: replicas, validationActions: [Deny]}
"""
SKIP = "--skip=AVL-API,AVL-CRT,TEN-ACC,TEN-ESC"


def deployment(name, cpu="100m", replicas=1, pod=None, **spec):
    pod = {"containers": [objects.container(name, cpu)], **(pod or {})}
    path = f"shop/{name}"
    return [
        objects.workload("Deployment", path, pod, replicas=replicas, **spec),
        objects.service(path),
    ]


def pool(version):
    """`large` has room on another node only as long as `greedy` has no further pod there."""
    zones = ("zone-a", "zone-b", "zone-c")
    labels = [{ZONE: zone, "pool": "small"} for zone in zones]
    return [
        objects.node(100 + i, f"small-{i}", labels[i], cpu, "small", version)
        for i, cpu in enumerate((16, 4, 4))
    ]


def ready(cluster):
    deployments = cluster.resource("apps/v1", "Deployment").list("shop")
    return all(
        item["status"].get("readyReplicas") == item["spec"]["replicas"] for item in deployments
    )


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    home = Home(tmp_path_factory.mktemp("patches"))
    try:
        done = home.run("up", "--cluster", "source=local,nodes=3,zones=3")
        assert done.code == 0, done.stderr
        cluster = home.kept("source", Impact.DISRUPT)
        objects.create_nodes(cluster.client, pool(cluster.client.get("/version")["gitVersion"]))
        in_pool = {"nodeSelector": {"pool": "small"}, "tolerations": [objects.taint("small")]}
        first = {
            "weight": 100,
            "preference": objects.node_terms(HOSTNAME, "small-0")["nodeSelectorTerms"][0],
        }
        preferred = {
            "affinity": {
                "nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [first]}
            }
        }
        manifests = [
            objects.manifest("v1", "Namespace", "shop"),
            *deployment("web"),
            *deployment("limited"),
            *deployment("api", replicas=3),
            objects.budget("shop/api", minAvailable=3),
            *deployment("large", "3", pod=in_pool | preferred, strategy={"type": "Recreate"}),
            *deployment("greedy", "1500m", pod=in_pool),
        ]
        cluster.apply([*manifests, *yaml.safe_load_all(POLICY)])
        eventually(lambda: ready(cluster), what="the workloads are ready", timeout=180)
        yield home
    finally:
        home.run("down", "--all")


def problems(home, *arguments):
    done = home.run(
        *arguments, "--json", timeout=1500, KUBECONFIG=home.kept("source").state.kubeconfig
    )
    listed = json.loads(done.stdout)["problems"]
    parts = [part for problem in listed for part in problem.get("parts", [problem])]
    return {(part["cause"], part["object"].partition("/")[2]): part for part in parts}


def versions(home):
    kinds = ("apps/v1", "Deployment"), ("policy/v1", "PodDisruptionBudget")
    return [
        (o["metadata"]["name"], o["spec"])
        for kind in kinds
        for o in home.kept("source").resource(*kind).list()
    ]


@pytest.fixture(scope="module")
def rehearsed(home):
    before = versions(home)
    result = problems(home, "check", SKIP)
    assert versions(home) == before, "the cluster was changed"
    return result


def replicas(problem):
    return problem["fix"]["changes"][0]["body"]["spec"]["replicas"]


def test_a_patch_that_works_is_shown_with_its_gain(rehearsed):
    """A second replica is only partly rehearsed, because its program may have to run alone."""
    web, budget = rehearsed["single-replica", "web"], rehearsed["blocks-drain", "api"]
    assert (web["rehearsal"]["verdict"], replicas(web)) == ("inconclusive", 3)
    assert "if two pods may run at once" in web["fix"]["summary"]
    assert "2 of 3 replicas" in web["rehearsal"]["text"]
    assert (budget["rehearsal"]["verdict"], "upgrade" in budget["rehearsal"]["text"]) == (
        "passed",
        True,
    )


def test_a_patch_that_admission_rejects_is_replaced_by_the_next_candidate(rehearsed):
    limited = rehearsed["single-replica", "limited"]
    assert (limited["rehearsal"]["verdict"], replicas(limited)) == ("inconclusive", 2)


def test_a_patch_that_takes_the_room_of_another_workload_is_withheld(rehearsed):
    greedy = rehearsed["single-replica", "greedy"]
    assert (greedy["rehearsal"]["verdict"], greedy["fix"]) == ("failed", None)
    assert "shop/large" in greedy["remedy"]


def test_without_a_copy_the_other_results_and_unrehearsed_patches_are_shown(home, tmp_path):
    (tmp_path / "etcd").write_text(
        '#!/bin/sh\n[ "$1" = --version ] && echo "etcd Version: 3.6.0"\n'
    )
    (tmp_path / "etcd").chmod(0o755)
    kubeconfig = home.kept("source").state.kubeconfig
    done = home.run(
        "check", SKIP, "--out=no-copy", KUBECONFIG=kubeconfig, K8SHA_BIN_DIR=str(tmp_path)
    )
    assert done.code == 1, done.stderr
    assert all(text in done.stdout for text in ("shop/api", "were not rehearsed")), done.stdout
    assert re.search(r"patches \(\d+ not rehearsed\)", done.stdout), done.stdout
    assert "(rehearsed on a copy)" not in done.stdout


def test_without_programs_only_the_requested_rehearsals_are_inconclusive(home, tmp_path):
    """The checks of a change or of selected nodes need no programs if nobody gave a change or selected nodes."""
    kubeconfig = home.kept("source").state.kubeconfig
    no_programs = {"PATH": str(tmp_path), "K8SHA_CACHE": str(tmp_path), "K8SHA_MIRROR": "none"}
    no_programs |= {"K8SHA_BIN_DIR": "", "KUBEBUILDER_ASSETS": ""}

    home.run("check", SKIP, "--out=no-programs", KUBECONFIG=kubeconfig, **no_programs)

    results = reports.load([home.work / "no-programs" / "record.jsonl"]).results
    rehearsals = [result for result in results if result.check.startswith(("AVL-WIF", "AVL-CHG"))]
    evaluated = {
        result.check: result.verdict
        for result in rehearsals
        if result.verdict is not Verdict.NOT_EVALUATED
    }
    assert len(rehearsals) > len(evaluated)
    assert evaluated == dict.fromkeys(prefixes_of(*DEFAULT_REHEARSALS), Verdict.INCONCLUSIVE)


def test_the_script_resolves_the_rehearsed_problems_on_the_cluster(home, rehearsed):
    assert home.run("fix", "--suggestions", "--out=fixes").code == 0
    kubectl = Finder(Settings.from_environment(), DEFAULT_KUBERNETES).look("kubectl").path
    kubeconfig = home.kept("source").state.kubeconfig
    env = home.env | {
        "KUBECONFIG": kubeconfig,
        "PATH": f"{Path(kubectl).parent}{os.pathsep}{os.environ['PATH']}",
    }
    processes.run(
        ["sh", home.work / "fixes/source/apply.sh"], env=env | {"HOME": str(home.base)}, timeout=600
    )
    eventually(lambda: ready(home.kept("source")), what="the workloads are ready", timeout=180)
    after = problems(home, "check", SKIP, "--no-rehearse-patches", "--out=after")
    resolved = {
        key
        for key, problem in rehearsed.items()
        if problem["fix"] and not problem["fix"]["partial"]
    }
    assert {
        ("single-replica", "web"),
        ("single-replica", "limited"),
        ("blocks-drain", "api"),
    } <= resolved
    assert not resolved & after.keys()
    fix_proof.assert_no_new_problem(
        fix_proof.problems_in(home.work / "k8sha-out"), fix_proof.problems_in(home.work / "after")
    )
    assert {problem["rehearsal"]["verdict"] for problem in after.values()} == {"not evaluated"}
