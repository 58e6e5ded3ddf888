"""The to-do list of a read-only run, for three set-ups on a real control plane."""

from __future__ import annotations

import re
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from kubernetes import config, dynamic

from pytest_k8sha import results as reports
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results.findings import offenders
from pytest_k8sha.results.problems import problems, todo_list
from pytest_k8sha.results.terminal.overview import ENTRIES
from tests import rewording
from tests.integration.helpers.commands import Home
from tests.integration.helpers.local_clusters import Made, make, provider_in

if TYPE_CHECKING:
    from collections.abc import Iterator


SETUPS = Path(__file__).parents[1] / "data" / "teams"
REPLICAS = re.compile(r"[rR]eplicas: (\d+)|at least (\d+) replicas")

EXPECTED: dict[str, tuple[int, list[str]]] = {
    "startup": (
        16,
        [
            "Service prod/admin selects no pods",
            (
                "prod/postgres has a single replica: there is no persistent volume, so any data is lost when one node "
                "is drained or lost"
            ),
            "Namespace prod lacks a default-deny NetworkPolicy",
            "Namespace prod has no label that enforces Pod Security",
            "prod/backend blocks every node drain",
        ],
    ),
    "platform": (
        13,
        [
            (
                "ServiceAccount labs/deployer can read every Secret and run commands in every pod in the cluster, "
                "through ClusterRoleBinding labs-deployer"
            ),
            "Namespace labs lacks a default-deny NetworkPolicy",
            "Namespace labs has no label that enforces Pod Security",
            "checkout/billing blocks every node drain",
            "checkout/coupons has a single replica, so its budget blocks every node drain",
        ],
    ),
    "data": (
        15,  # the missing budget of the database is a problem, and that of Kafka Connect a suggestion
        [
            "Namespaces streaming and warehouse lack a default-deny NetworkPolicy",
            "Namespaces streaming and warehouse have no label that enforces Pod Security",
            "streaming/kafka blocks every node drain",
            "warehouse/prometheus-metrics and warehouse/notebooks have a single replica",
            "Several PodDisruptionBudgets select the pods of streaming/zookeeper, so every eviction fails",
        ],
    ),
}
"""The number of entries, and the titles of the first ones."""


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Made]:
    base = tmp_path_factory.mktemp("todo")
    made = make(provider_in(base), base, "teams", ProcessId.own(), nodes=6)
    yield made
    made.provider.delete(made.state)


@pytest.fixture(params=EXPECTED)
def setup(request: pytest.FixtureRequest, made: Made, tmp_path: Path) -> Iterator[str]:
    """The name of a set-up that is alone on the cluster, with all pods ready. It is created with the plain Kubernetes
    client, because k8sha labels its own objects and does not count its own namespaces as tenants."""
    api = config.new_client_from_config(str(made.state.kubeconfig))
    client = dynamic.DynamicClient(api, cache_file=str(tmp_path / "discovery.json"))
    created: dict[tuple[str, str], dict[str, Any]] = {}

    def resources(obj: dict[str, Any]) -> Any:
        return client.resources.search(api_version=obj["apiVersion"], kind=obj["kind"])

    def current(obj: dict[str, Any]) -> list[dict[str, Any]]:
        name, namespace = obj["metadata"]["name"], obj["metadata"].get("namespace")
        answer = resources(obj)[0].get(namespace=namespace, field_selector=f"metadata.name={name}")
        return list(answer.to_dict()["items"])

    def is_ready(obj: dict[str, Any]) -> bool:
        return bool(current(obj)[0]["status"].get("readyReplicas") == obj["spec"]["replicas"])

    for manifest in yaml.safe_load_all((SETUPS / f"{request.param}.yaml").read_text()):
        for owner in manifest["metadata"].get("ownerReferences", ()):
            owner["uid"] = created[owner["kind"], owner["name"]]["metadata"]["uid"]
        resource = eventually(partial(resources, manifest), what=f"{manifest['kind']} is served")[0]
        created[manifest["kind"], manifest["metadata"]["name"]] = resource.create(
            manifest
        ).to_dict()
    workloads = [obj for (kind, _), obj in created.items() if kind in {"Deployment", "StatefulSet"}]
    eventually(lambda: all(map(is_ready, workloads)), what="all pods are ready", timeout=180)
    yield request.param
    cluster_scoped = [obj for obj in created.values() if "namespace" not in obj["metadata"]]
    for obj in cluster_scoped:
        resources(obj)[0].delete(obj["metadata"]["name"])
    eventually(
        lambda: not any(map(current, cluster_scoped)), what="the set-up is deleted", timeout=180
    )
    api.close()


def test_the_list_is_short_and_starts_with_what_matters(
    setup: str, made: Made, tmp_path: Path
) -> None:
    """Each finding is in one problem, and no workload gets advice that another of its problems contradicts."""
    home = Home(tmp_path)
    done = home.run(
        "run",
        "--cluster",
        "prod=context:teams",
        "--out",
        "out",
        KUBECONFIG=str(made.state.kubeconfig),
    )
    assert done.code == 1, done.stdout + done.stderr
    model = reports.load([home.work / "out" / "record.jsonl"])
    grouped = problems(model)
    entries = todo_list(grouped)
    count, titles = EXPECTED[setup]
    assert [entry.title for entry in entries[: len(titles)]] == titles
    assert len(entries) == count, [entry.title for entry in entries]
    assert sum(not entry.minor for entry in entries) <= ENTRIES
    assert sorted(f.id for problem in grouped for f in problem.findings) == sorted(
        f.id for f in offenders(model)
    )
    assert not [entry.cause for entry in entries if entry.cause.startswith("failed-")]
    rewording.assert_independent_of_wording(hash_chain.read(home.work / "out" / "record.jsonl"))
    for name in {problem.object for problem in grouped}:
        advice = " ".join(problem.remedy for problem in grouped if problem.object == name)
        assert len({"".join(match) for match in REPLICAS.findall(advice)}) <= 1, advice
        assert not (
            re.search("add a PodDisruptionBudget", advice)
            and re.search("remove the budget|delete all", advice)
        )
