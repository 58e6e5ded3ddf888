# ruff: noqa: E501 - a list of objects reads better unbroken
"""The dependency map as a user meets it: in `k8sha check`, in `k8sha whatif` on a snapshot, and from a test."""

from __future__ import annotations

import json
import sys
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha import results as reports
from pytest_k8sha.clusters.dependencies.declared import declared_map
from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.core.model import LABEL_RUN, Impact
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results.dependencies.text import block_on_hang
from tests.integration.helpers.commands import Home
from tests.integration.helpers.whatif_source import PROD, Source
from tests.unit.dependency_sample import config_map, deployment, ingress, service

if TYPE_CHECKING:
    from collections.abc import Iterator

PASSWORD = "x@hunter2.invalid"
DEPENDENTS = "payments/api, shop/web and the route shop.invalid depend on it"
CONTROLLER = {"app.kubernetes.io/name": "proxy", "app.kubernetes.io/instance": "public"}


def objects(zone: str) -> list[dict[str, Any]]:
    """The route leads to shop/web, that to payments/api, and that to a database that can run in only one zone."""
    database = deployment("payments/postgresql")
    database["spec"]["template"]["spec"]["nodeSelector"] = {ZONE: zone}
    entry, route = (
        service("kube-system/proxy", 80, type="NodePort"),
        ingress("shop/web", "shop.invalid", "web"),
    )
    entry["metadata"]["labels"], route["spec"]["ingressClassName"] = CONTROLLER, "public"
    metadata = {"name": "public", "labels": CONTROLLER}
    return [
        *({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": {"team": name}}} for name in ("shop", "payments")),
        {"apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": metadata, "spec": {"controller": "example.com/proxy"}},
        *(deployment("kube-system/proxy"), entry, route),
        *(database, service("payments/postgresql", 5432)),
        deployment("payments/api", {"DATABASE_URL": f"postgres://app:{PASSWORD}@postgresql/app", "BANK_URL": "https://bank.invalid"}),
        service("payments/api", 80, 9090),
        *(deployment("shop/web", {"ADS_ADDR": "nosuch:80"}, mounts="nginx"), service("shop/web", 80)),
        config_map("shop/nginx", {"nginx.conf": "location /pay {\n  proxy_pass http://api.payments;\n}\n"}),
    ]  # fmt: skip


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Source]:
    home = Home(tmp_path_factory.mktemp("map"))
    try:
        done = home.run("up", "--cluster", "source=local,nodes=2,zones=2")
        assert done.code == 0, done.stderr
        cluster = home.kept("source", Impact.DISRUPT)
        zone = cluster.resource("v1", "Node").list()[0]["metadata"]["labels"][ZONE]
        cluster.apply(objects(zone))
        for name in ("shop", "payments"):  # a namespace with this label is no tenant's
            cluster.resource("v1", "Namespace").patch(
                name, {"metadata": {"labels": {LABEL_RUN: None}}}
            )
        deployments = cluster.resource("apps/v1", "Deployment")
        eventually(
            lambda: all(d["status"].get("readyReplicas") for d in deployments.list()),
            what="ready",
            timeout=180,
        )
        yield Source(home, cluster, zone)
    finally:
        home.run("down", "--all")


@pytest.fixture(scope="module")
def checked(source: Source) -> dict[str, Any]:
    print(source.run("check", PROD, "--out=check", "--dot=map.dot", code=1).stdout)  # noqa: T201
    data: dict[str, Any] = json.loads(source.run("report", "check", "--json", code=0).stdout)
    return data


def test_check_names_the_dependents_and_keeps_no_value(
    source: Source, checked: dict[str, Any]
) -> None:
    assert any(
        "payments/postgresql" in item["title"] and DEPENDENTS in item["title"]
        for item in checked["todo"]
    )
    assert '"Deployment payments/api" -> "bank.invalid"' in source.read("map.dot")
    assert not any(
        "hunter2" in source.read(path)
        for path in ("check/record.jsonl", "check/index.html", "map.dot")
    )


def test_the_default_deny_patch_keeps_the_known_call_and_the_route(
    source: Source, checked: dict[str, Any]
) -> None:
    fixes = {
        p["namespace"]: p["fix"] for p in checked["problems"] if p["cause"] == "no-default-deny"
    }
    allow, deny = (change["body"] for change in fixes["payments"]["changes"])
    shop = {"matchLabels": {"kubernetes.io/metadata.name": "shop"}}
    call = {"from": [{"namespaceSelector": shop, "podSelector": {"matchLabels": {"app": "web"}}}]}
    assert allow["spec"]["podSelector"] == {"matchLabels": {"app": "api"}}
    assert allow["spec"]["ingress"] == [
        *deny["spec"]["ingress"],
        call | {"ports": [{"protocol": "TCP", "port": 10080}]},
    ]
    assert "does not know are not allowed" in fixes["payments"]["summary"]
    # Where the controller of its Ingress runs.
    assert "kube-system" in json.dumps(fixes["shop"]["changes"])
    of_team = source.run(
        "report", "check", "--team=payments", "--out=team", "--json", code=0
    ).stdout
    assert not any(
        text in of_team + source.read("team/index.html") for text in ("allow-calls", "shop.invalid")
    )


@pytest.mark.usefixtures("checked")
def test_a_namespace_filter_keeps_a_patch_and_a_team_filter_says_that_it_hides_it(
    source: Source,
) -> None:
    def fix(option: str) -> Any:
        done = source.run("fix", "no-default-deny", "--record=check", option, "--json", code=0)
        return json.loads(done.stdout)

    for namespace in ("shop", "payments"):
        plan = fix(f"--namespace={namespace}")
        assert plan["fixes"]
        assert not plan["decisions"]

    [hidden] = fix("--team=payments")["decisions"]
    assert "--team" in hidden["no_fix_reason"]


def run_test(source: Source, text: str, *options: str) -> None:
    """Runs a user's test file on the source."""
    home = source.home
    (home.work / "test_pay.py").write_text(text)
    command = [sys.executable, "-m", "pytest", "test_pay.py", "--k8sha-cluster=prod=context:source"]
    environment = {**home.env, "KUBECONFIG": source.cluster.state.kubeconfig}
    processes.run([*command, *options], timeout=300, env=environment, cwd=home.work)


SEARCH = """
from pytest_k8sha.clusters.dependencies.edges import Edge
from pytest_k8sha.plugin.recording import dependencies
from pytest_k8sha.plugin import session

def test_pay(cluster, request):
    tested = "k8sha-test-0123456789"
    edge = Edge(f"Deployment {tested}/api", f"Service {tested}/postgresql", 5432, "observed", "test_pay", "blocking")
    dependencies.record_edges(session.of(request.config), cluster, [edge], ["shop"])
"""


def test_a_rehearsal_uses_the_record_of_a_search_from_another_namespace(source: Source) -> None:
    run_test(source, SEARCH, "--k8sha-out=search")
    report = json.loads(source.run("report", "search", "--json", code=0).stdout)
    [recorded] = report["dependencies"].values()
    assert [address["host"] for address in recorded["unresolved"]] == ["nosuch"]

    done = source.run("whatif", PROD, f"--lose=zone={source.zone}", "--dependencies=search", code=1)

    print(done.stdout)  # noqa: T201
    output = " ".join(done.stdout.split())
    assert block_on_hang(["Deployment payments/api"]) in output
    assert DEPENDENTS not in output


def test_a_snapshot_keeps_the_edges_for_a_rehearsal(source: Source) -> None:
    source.run("snapshot", PROD, "saved.jsonl", code=0)
    assert "hunter2" not in source.read("saved.jsonl")
    output = source.run(
        "whatif", "--snapshot=saved.jsonl", f"--lose=zone={source.zone}", code=1
    ).stdout
    print(output)  # noqa: T201
    assert f"Deployment payments/postgresql is down; {DEPENDENTS}." in " ".join(output.split())
    assert output.count("may tolerate the outage") == 1


def test_a_login_without_config_maps_gets_the_other_edges_and_the_gap(source: Source) -> None:
    kinds = [
        "pods",
        "services",
        "deployments",
        "statefulsets",
        "daemonsets",
        "replicasets",
        "jobs",
        "cronjobs",
    ]
    rules = [{"apiGroups": ["*"], "verbs": ["list"], "resources": [*kinds, "ingresses"]}]
    common = {"apiVersion": "rbac.authorization.k8s.io/v1", "metadata": {"name": "lister"}}
    binding = {
        "roleRef": {"kind": "ClusterRole", "name": "lister"},
        "subjects": [{"kind": "User", "name": "ann"}],
    }
    source.cluster.apply(
        [
            {**common, "kind": "ClusterRole", "rules": rules},
            {**common, "kind": "ClusterRoleBinding", **binding},
        ]
    )
    dependencies = eventually(
        lambda: declared_map(Snapshot(source.cluster.user("ann"))),
        accept=lambda m: bool(m.edges),
        what="the role applies",
        timeout=30,
    )
    assert {edge.source for edge in dependencies.edges} == {"environment", "route"}
    assert dependencies.gap_text == "ConfigMaps could not be read (no permission to list them)"


def test_the_impact_analysis_is_compared_with_the_cluster(source: Source) -> None:
    common = {"criticality": "high", "rpo": "1h"}
    services: list[dict[str, Any]] = [
        {
            "name": "shop",
            "rto": "15m",
            "workloads": ["shop/web", "payments/api"],
            "dependencies": ["bank"],
        },
        {"name": "postgresql", "rto": "4h"},
    ]
    bank = {"name": "bank", "workloads": ["bank.invalid"]}
    (source.home.work / "bia.yaml").write_text(
        json.dumps({"services": [s | common for s in services], "critical_resources": [bank]})
    )
    (source.home.work / "plan.yaml").write_text("bia: bia.yaml")
    output = source.run(
        "run",
        "restore",
        "--check=RST-BIA-001",
        PROD,
        "--out=bia",
        "--",
        "--k8sha-restore=plan.yaml",
        code=1,
    ).stdout
    print(output)  # noqa: T201
    [result] = reports.load([source.home.work / "bia" / "record.jsonl"]).results
    assert [(f.subject, f.code) for f in result.findings if f.code] == [
        ("shop -> postgresql", "dependency-omitted"),
        ("shop -> postgresql", "dependency-misses-objective:RTO"),
    ]


TEST = """
from dataclasses import replace
from pytest_k8sha.clusters.dependencies.declared import declared_map
from pytest_k8sha.plugin.recording import dependencies
from pytest_k8sha.plugin import session

def test_pay(cluster, request):
    [edge] = [e for e in declared_map(cluster.snapshot, ["shop"]).edges if e.source == "configmap"]
    observed = replace(edge, source="observed", detail="test_pay")
    for edges in ([observed], [replace(observed, need="optional")], [observed]):
        dependencies.record_edges(session.of(request.config), cluster, edges)
"""


@pytest.mark.parametrize("workers", [0, 1])
def test_a_test_adds_observed_edges_to_the_record(source: Source, workers: int) -> None:
    run_test(source, TEST, f"-n{workers}", f"--k8sha-record={workers}.jsonl")
    dependencies = reports.load([source.home.work / f"{workers}.jsonl"]).dependencies["prod"]
    assert [(edge.target, edge.port, edge.need) for edge in dependencies.edges] == [
        ("Service payments/api", 80, "optional")
    ]
    assert dependencies.backends == {"Service payments/api": ["Deployment payments/api"]}
