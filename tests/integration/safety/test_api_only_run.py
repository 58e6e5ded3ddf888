"""A read-only run with --api-only reaches none of the servers that its options and plans name."""

import json
from types import SimpleNamespace

import pytest

from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.network.api_only import OPTION
from pytest_k8sha.core.safety.hash_chain import read
from tests.beside import served
from tests.integration.helpers.commands import Home
from tests.json_server import JsonServer

CONNECTING_CHECKS = {
    "AVL-STA-009",
    "AVL-USE-001",
    "AVL-USE-002",
    "FLT-DNS-001",
    "FLT-MON-001",
    "FLT-MON-003",
    "FLT-NET-001",
    "FLT-NET-002",
    "RST-OBJ-001",
    "RST-OBJ-002",
    "RST-OBJ-003",
    "RST-OBJ-004",
}
"""Before you add one, add its connection to docs/production.md."""


def deployment(image):
    labels = {"app": "web"}
    pod = {
        "metadata": {"labels": labels},
        "spec": {"containers": [{"name": "web", "image": image}]},
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {"selector": {"matchLabels": labels}, "template": pod},
    }


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """A cluster, and one server that stands for all others."""
    home = Home(tmp_path_factory.mktemp("api-only"))
    with served(JsonServer()) as server:
        try:
            done = home.run("up", "--cluster", "east=local,nodes=2")
            assert done.code == 0, done.stderr

            address = server.url.removeprefix("http://")
            cluster = home.kept("east", Impact.DISRUPT)
            cluster.resource("apps/v1", "Deployment").create(deployment(f"{address}/web:1"))
            context = f"prod=context:{cluster.state.context},kubeconfig={cluster.state.kubeconfig}"
            yield SimpleNamespace(home=home, server=server, address=address, context=context)
        finally:
            home.run("down", "--all")


@pytest.fixture(scope="module")
def results(site):
    """The results of all checks, by their id."""
    url = site.server.url
    plans = {
        "restore": {"objectStores": [{"name": "backups", "bucket": "backups", "endpoint": url}]},
        "monitoring": {"server": {"url": url}, "clusters": {"prod": None}},
        "federation": {
            "services": [{"url": url.replace("127.0.0.1", "localhost")}],
            "resolvers": {"prod": site.address},
        },
    }
    arguments = ["--cluster", f"{site.context},prometheus={url}", "--check-registry", site.address]
    arguments += ["--out", "out", "--", "--k8sha-whatif", "--k8sha-rehearse-patches"]
    for name, plan in plans.items():
        file = site.home.work / f"{name}.yaml"
        file.write_text(json.dumps(plan))
        arguments.append(f"--k8sha-{name}={file}")

    done = site.home.run(
        "run", OPTION, *arguments, K8SHA_MIRROR=url, AWS_EC2_METADATA_DISABLED="true"
    )
    assert done.code in {0, 1}, done.stdout + done.stderr

    lines = read(site.home.work / "out" / "record.jsonl").lines
    return {line["data"]["check"]: line["data"] for line in lines if line["kind"] == "result"}


@pytest.mark.usefixtures("results")
def test_no_other_server_gets_a_connection(site):
    assert site.server.connections == 0


def test_only_the_known_checks_need_another_connection(results):
    refused = {check for check, result in results.items() if OPTION in json.dumps(result)}

    # AVL-USE-003 evaluates what the API shows, and lists the rest as skipped.
    assert refused == CONNECTING_CHECKS | {"AVL-USE-003"}


def test_those_checks_neither_pass_nor_fail(results):
    verdicts = {results[check]["verdict"] for check in CONNECTING_CHECKS}

    assert verdicts <= {"not evaluated", "inconclusive"}


def test_losses_are_still_rehearsed_on_a_copy(results):
    assert results["AVL-WIF-002"]["verdict"] in {"passed", "failed"}


def test_a_nightly_run_reports_that_it_delivered_nothing(site):
    url = site.server.url
    arguments = ["--cluster", site.context, "--notify", url, "--push", url]

    done = site.home.run(
        "nightly",
        "AVL-STA-009",
        "AVL-WRK-001",
        OPTION,
        "--check-registry",
        site.address,
        *arguments,
    )

    assert done.code == 3
    assert OPTION in done.stderr
    assert (site.home.work / "k8sha-nightly" / "index.html").exists()
    assert site.server.connections == 0
