"""What every CI run proves on kind, with the commands of a user: an update and a drain under traffic, a
NetworkPolicy with real packets, and a database failover."""

from __future__ import annotations

import re

import pytest
import yaml

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.experiments.databases.failover_verdict import TABLE
from pytest_k8sha.systems.postgres import SYSTEM
from tests.kind.example_project import DEV, team_in


@pytest.fixture(scope="module")
def team(engine, images, tmp_path_factory):
    with team_in(tmp_path_factory.mktemp("team"), engine, images) as created:
        yield created


def test_an_update_under_traffic_loses_no_request(team):
    assert team.passes(f"test_shop.py {DEV}")


def test_a_drain_under_traffic_loses_no_request(team):
    """The example's own test passes, and both its faults are on the timeline of the report."""
    (result,) = team.passes(f"test_faults.py -k drain {DEV}")
    assert len(result["timelines"][0]["faults"]) == 2


OPEN_TO_ALL = {
    "apiVersion": "networking.k8s.io/v1",
    "kind": "NetworkPolicy",
    "metadata": {"name": "open-to-all", "namespace": "${tenant}"},
    "spec": {
        "podSelector": {},
        "policyTypes": ["Ingress", "Egress"],
        "ingress": [{"from": [{"namespaceSelector": {}}]}],
        "egress": [{"to": [{"namespaceSelector": {}}]}],
    },
}


def test_packets_cross_tenants_only_where_the_policies_allow_it(team):
    """Of three tenants, the two with a policy for every namespace reach each other. The third stays isolated."""
    folder, template = team.home / "shop", str(bundled("fixtures", "tenants", "good"))
    (folder / "open.yaml").write_text(yaml.safe_dump(OPEN_TO_ALL))
    tenants = [
        {"name": name, "template": template, "overlays": ["open.yaml"]}
        for name in ("open-a", "open-b")
    ]
    tenants.append({"name": "isolated", "template": template})
    cluster = {"provider": "kind", "metadata_service": "none", "tenants": tenants}
    (folder / "fleet.yaml").write_text(yaml.safe_dump({"clusters": {"dev": cluster}}))
    check = f"{bundled('suites', 'tenancy', 'network_isolation/test_network.py')}::test_tenants_do_not_reach_each_other"
    (result,) = team.results(f"pytest {check} --k8sha-fleet fleet.yaml || [ $? = 1 ]")
    verdicts = {}
    for finding in result["findings"]:
        pair = frozenset(
            tenant["name"] for tenant in tenants if tenant["name"] in finding["subject"]
        )
        if len(pair) == 2:  # the others are about one tenant's policies
            verdicts.setdefault(pair, set()).add(finding["verdict"])
    assert verdicts == {
        frozenset({"open-a", "open-b"}): {"failed"},
        frozenset({"open-a", "isolated"}): {"passed"},
        frozenset({"open-b", "isolated"}): {"passed"},
    }, result["findings"]


DATABASE_TEST = """
import pytest

@pytest.mark.k8sha_impact("disrupt")
def test_the_database_fails_over(cluster, apply):
    apply("orders.yaml")
    cluster.check("AVL-DBS-001", "AVL-DBS-003", namespace="shop")
"""


def test_a_replica_takes_over_from_a_frozen_primary(team, postgres_image):
    """Patroni promotes a replica of a real PostgreSQL server, and no acknowledged write is lost."""
    folder = team.home / "shop"
    objects = manifests.load(
        [SYSTEM.fixtures / "good.yaml"], {"postgres": postgres_image, "space": "shop"}
    )
    (folder / "orders.yaml").write_text(yaml.safe_dump_all(objects))
    (folder / "test_orders.py").write_text(DATABASE_TEST)
    (result,) = team.passes(f"test_orders.py {DEV}")
    (row,) = result["tables"][TABLE]
    assert row["two primaries (s)"] == "0"
    assert re.fullmatch(r"0 of [1-9]\d*", row["lost writes"])
