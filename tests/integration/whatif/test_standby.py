"""The rehearsal of a standby predicts what happens when it is really scaled up, and finds its mutants.

All pairs share two local clusters. Their kubelets are simulated, and start a pod without its Secrets, images or
mounts. So the random pairs vary only what the API server, the controllers and the scheduler decide.

K8SHA_TEST_SEED is the first seed. `pytest -s` shows the figures.
"""

from __future__ import annotations

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from pytest_k8sha import results as reports
from pytest_k8sha.checks import mutants
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.endpoints import ready_endpoints
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.wait import eventually
from tests import detection
from tests.integration.helpers.commands import Home
from tests.integration.helpers.local_clusters import client_of, make, provider_in
from tests.integration.whatif.helpers import source_objects, standby_pairs

CHECK = "AVL-WIF-008"
FOLDER = Path(__file__).parents[3] / "fixtures" / "mutants"
MUTANTS = [mutant for mutant in mutants.load([FOLDER]).values() if mutant.suite == "standby"]
FIRST = int(os.environ.get("K8SHA_TEST_SEED", "0"))
OPTIONS = {"nodes": 1, "audit": "none", "leader_elect": False, "node_grace": 600}
QUIET = 20
"""Seconds without a change after which a cluster has settled. Autoscalers and the volume binder act every 15."""


class Clusters:
    """The primary ``east`` and the standby ``west``."""

    def __init__(self, folder, stack):
        self.home = Home(folder)
        self.random_pairs = [
            standby_pairs.RandomPair(seed).pair for seed in range(FIRST, FIRST + 30)
        ]
        self.clients = {}
        self.contexts = {}

        shops = [standby_pairs.shop(mutant.name, mutant) for mutant in MUTANTS]
        pairs = [*self.random_pairs, *shops, standby_pairs.shop("good")]
        shared = [source_objects.node(n, f"shared-{n}", {"pool": "shared"}, 32) for n in (1, 2)]
        in_zone = {"metadata": {"labels": {source_objects.ZONE: standby_pairs.PRIMARY_ZONE}}}
        primary_nodes = [merge(node, in_zone) for node in shared]
        small = source_objects.node(3, "small", {"pool": "small"}, 1)
        busy = source_objects.node(4, "busy", {"pool": "busy"}, 1)
        standby_nodes = [*shared, small, busy, *(node for pair in pairs for node in pair.nodes)]

        primaries = [pair.primary for pair in pairs]
        self._create(stack, "east", primary_nodes, primaries, standby_pairs.PRIMARY_OBJECTS)
        self._create(stack, "west", standby_nodes, [pair.standby for pair in pairs])
        settled(self.clients["west"])

    def _create(self, stack, name, nodes, namespaces, own_objects=()):
        folder = self.home.base / "clusters"
        folder.mkdir(exist_ok=True)
        cluster = make(provider_in(folder), folder, name, ProcessId.own(), **OPTIONS)
        stack.callback(cluster.provider.delete, cluster.state)
        client = self.clients[name] = client_of(cluster)
        self.contexts[name] = f"context:{name},kubeconfig={cluster.state.kubeconfig}"

        source_objects.create(client, [*standby_pairs.CLUSTER_OBJECTS, *own_objects])
        source_objects.create_nodes(client, nodes)
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(partial(source_objects.create, client), namespaces))

    def run(self, command, *arguments, name="west"):
        """Returns the result of the standby, which gets this name."""
        out = self.home.work / f"{command}-{name}"
        east = f"--cluster=east={self.contexts['east']}"
        west = f"--cluster={name}={self.contexts['west']}"
        done = self.home.run(command, east, west, f"--out={out}", *arguments)
        assert done.code in {0, 1, 5}, done.stdout + done.stderr
        print(done.stdout)  # noqa: T201 - the answer, next to the figures

        results = reports.load(sorted(out.rglob("*.jsonl"))).results
        return next(r for r in results if r.check == CHECK and r.cluster == name)


def settled(client):
    """Returns the ready replicas of each workload, once the controllers have nothing more to change."""
    since = {}

    def read():
        ready = {}
        for kind in ("Deployment", "StatefulSet"):
            for obj in client.resource("apps/v1", kind).list():
                name = f"{kind} {obj['metadata']['namespace']}/{obj['metadata']['name']}"
                ready[name] = obj["status"].get("readyReplicas", 0)
        return ready

    def is_quiet(ready):
        return since.setdefault(repr(ready), clock.Deadline(QUIET)).passed

    return eventually(read, accept=is_quiet, timeout=400, interval=3, growth=1)


@pytest.fixture(scope="module")
def clusters(tmp_path_factory):
    with ExitStack() as stack:
        yield Clusters(tmp_path_factory.mktemp("standby"), stack)


@pytest.fixture(scope="module")
def prediction(clusters):
    return clusters.run("whatif", "--lose=cluster", "--standby=west")


def findings_in(result, namespace):
    return [f for f in result.findings if f.object and f.object.namespace == namespace]


def test_a_complete_standby_passes(prediction):
    rows = [row for row in prediction.tables["standby workloads"] if row["namespace"] == "good"]

    assert [row["status"] for row in rows] == ["passed", "passed"]
    assert {finding.verdict for finding in findings_in(prediction, "good")} == {Verdict.PASSED}


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_the_mutant_is_found(prediction, mutant):
    detection.assert_detected(mutant, {CHECK: prediction})


def test_the_prediction_equals_the_real_scale_up(clusters, prediction):
    west = clusters.clients["west"]
    for pair in clusters.random_pairs:
        for (kind, name), size in pair.sizes.items():
            west.resource("apps/v1", kind).patch(name, {"spec": {"replicas": size}}, pair.namespace)
    ready = settled(west)

    different = []
    wrong_passes = []
    working = 0
    for pair in clusters.random_pairs:
        broken = really_broken(west, pair, ready)
        findings = [f for f in findings_in(prediction, pair.namespace) if not f.suggestion]
        failed = {f.subject: f.code for f in findings if f.verdict is Verdict.FAILED}
        # A record keeps only some of the passes, so whatever has no other finding counts as one.
        not_passed = {f.subject for f in findings if f.verdict is not Verdict.PASSED}
        print(pair.namespace, "predicted:", failed, "real:", sorted(broken))  # noqa: T201 - the figures

        working += not broken
        wrong_passes += broken - not_passed
        is_equal = is_confirmed(failed, broken) if broken else not not_passed
        if not is_equal:
            different.append(pair.namespace)

    print(f"{30 - len(different)} of 30 equal; {working} work; different: {different}")  # noqa: T201
    assert wrong_passes == []
    assert len(different) <= 2
    assert 5 <= working <= 25, "the pairs are not varied"


def is_confirmed(failed, broken):
    """Whether each predicted failure happened. Of the workloads that race for a quota or for room, one is enough."""
    for subject, code in failed.items():
        is_race = code in {"quota:pods", "no-room"}
        if not is_race and subject.replace("Service", "Ingress") not in broken:
            return False
    return bool(failed)


def really_broken(client, pair, ready):
    """Returns the workloads that lack a replica, and the route if its Service has no endpoint."""
    sizes = {f"{kind} {pair.namespace}/{name}": size for (kind, name), size in pair.sizes.items()}
    broken = {workload for workload, size in sizes.items() if ready[workload] < size}

    slices = client.resource("discovery.k8s.io/v1", "EndpointSlice").list(pair.namespace)
    if not ready_endpoints(obj for obj in slices if obj.get("ports")):
        broken.add(f"Ingress {pair.namespace}/web")
    return broken


def test_a_nightly_run_finds_a_standby_that_is_not_declared(clusters):
    result = clusters.run("nightly", CHECK, "--whatif", "--records=nightly-west/records")

    findings = findings_in(result, "standby-lacks-secret")
    problems = [f.code for f in findings if f.verdict is Verdict.FAILED and not f.suggestion]
    assert problems == ["missing-object:Secret/login"]


def test_staging_is_not_taken_for_a_standby(clusters):
    result = clusters.run("run", CHECK, "--", "--k8sha-whatif", name="staging")

    assert result.verdict is Verdict.NOT_EVALUATED
