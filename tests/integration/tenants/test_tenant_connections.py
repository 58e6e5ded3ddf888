"""The command `k8sha tenants reach` and the check TEN-NET-015 on tenants that exist: nothing is written to them."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.clock import epoch
from pytest_k8sha.core.model import Run

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.conftest import KeptCluster


def deployment(name: str) -> dict[str, Any]:
    labels = {"app": name}
    pod = {"containers": [{"name": name, "image": f"registry.example.com/{name}"}]}
    template = {"metadata": {"labels": labels}, "spec": pod}
    spec = {"replicas": 2, "selector": {"matchLabels": labels}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def policy(name: str, selector: dict[str, str], **rules: Any) -> dict[str, Any]:
    spec = {"podSelector": {"matchLabels": selector}, "policyTypes": ["Ingress"], **rules}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": name},
        "spec": spec,
    }


@pytest.fixture
def fleet(local_cluster: KeptCluster, tmp_path: Path) -> Iterator[Path]:
    """Two teams: the one has an isolated web service, the other a database whose policy has a misspelt label."""
    run = Run(id="run-reach", owner="tests", expires=int(epoch()) + 3600)
    cluster = Cluster(
        local_cluster.state, LocalProvider(local_cluster.settings), run=run, private=tmp_path
    )
    web, data = cluster.create_namespace("web"), cluster.create_namespace("data")
    cluster.apply([deployment("shop"), policy("deny", {})], web)
    cluster.apply([deployment("database"), policy("own-team", {"app": "databse"})], data)

    # A namespace without pods is judged by "any new pod".
    cluster.wait("deployment/shop", "Available", web)
    cluster.wait("deployment/database", "Available", data)

    teams = [
        {
            "name": name,
            "namespaces": [space],
            "personas": {"developer": {"user": f"{name}-dev"}},
            "model": "existing",
        }
        for name, space in (("web", web), ("data", data))
    ]
    path = tmp_path / "fleet.yaml"
    path.write_text(
        yaml.safe_dump({"clusters": {"local": {"provider": "local", "tenants": teams}}})
    )
    yield path
    for namespace in (web, data):
        cluster.delete_namespace(namespace, wait=False)


def test_the_table_names_the_pods_that_reach_the_database(
    local_cluster: KeptCluster, fleet: Path
) -> None:
    """The table names the pods, the database and what opens it; the other direction is closed."""

    def answer(*options: str) -> tuple[int, Any]:
        result = CliRunner().invoke(
            app,
            ["tenants", "reach", "--fleet", str(fleet), "--json", *options],
            env=local_cluster.env,
        )
        return result.exit_code, json.loads(result.stdout)

    code, found = answer()
    assert code == 1
    by_source = {row["source"]: row for row in found["connections"]}
    opened, closed = by_source["web"], by_source["data"]
    assert (opened["observed"], opened["port"]) == ("open", "every port")
    assert opened["target"].endswith("/database")
    assert opened["pods"].endswith("/shop")
    assert "no policy selects the destination" in opened["why"]
    assert closed["observed"] == "closed"
    (note,) = found["notes"]
    assert "app=databse selects no pod" in note["note"]
    assert "its pods have app=database" in note["note"]
    assert answer("--to", "web")[0] == 0
    result = CliRunner().invoke(
        app, ["tenants", "reach", "--fleet", str(fleet), "--to", "bank"], env=local_cluster.env
    )
    assert result.exit_code == 2
    assert "allowed: data, web" in result.output
    fleet.write_text(fleet.read_text().replace("namespaces:\n      - ", "namespaces:\n      - un"))
    result = CliRunner().invoke(
        app, ["tenants", "reach", "--fleet", str(fleet)], env=local_cluster.env
    )
    assert result.exit_code == 2
    assert "some tenant namespaces do not exist in cluster local" in result.output


GROUP, PLURAL = "policy.networking.k8s.io", "clusternetworkpolicies"
DEFINITION: dict[str, Any] = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {
        "name": f"{PLURAL}.{GROUP}",
        "annotations": {"api-approved.kubernetes.io": "unapproved, for a test"},
    },
    "spec": {
        "group": GROUP,
        "scope": "Cluster",
        "names": {
            "plural": PLURAL,
            "singular": "clusternetworkpolicy",
            "kind": "ClusterNetworkPolicy",
        },
        "versions": [
            {
                "name": "v1alpha2",
                "served": True,
                "storage": True,
                "schema": {
                    "openAPIV3Schema": {
                        "type": "object",
                        "x-kubernetes-preserve-unknown-fields": True,
                    }
                },
            }
        ],
    },
}


def test_a_policy_of_the_administrator_closes_the_database(
    local_cluster: KeptCluster, fleet: Path
) -> None:
    """A ClusterNetworkPolicy is asked before the tenants' own, in whatever version the cluster serves it."""
    run = Run(id="run-cnp", owner="tests", expires=int(epoch()) + 3600)
    cluster = Cluster(
        local_cluster.state, LocalProvider(local_cluster.settings), run=run, private=fleet.parent
    )
    deny = {"action": "Deny", "from": [{"namespaces": {}}]}
    spec = {"tier": "Admin", "priority": 1, "subject": {"namespaces": {}}, "ingress": [deny]}
    try:
        cluster.apply([DEFINITION])
        cluster.await_kinds([DEFINITION])
        policy = {
            "apiVersion": f"{GROUP}/v1alpha2",
            "kind": "ClusterNetworkPolicy",
            "metadata": {"name": "none"},
        }
        cluster.apply([{**policy, "spec": spec}])
        result = CliRunner().invoke(
            app, ["tenants", "reach", "--fleet", str(fleet), "--json"], env=local_cluster.env
        )
    finally:
        cluster.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition").delete(
            DEFINITION["metadata"]["name"]
        )
    assert result.exit_code == 0, result.output
    assert {row["observed"] for row in json.loads(result.stdout)["connections"]} == {"closed"}
