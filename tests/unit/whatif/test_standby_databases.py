"""The replica of a database stands in for it in a standby, whatever its name."""

import pytest

from pytest_k8sha.checks.failover import standbys
from pytest_k8sha.checks.failover.replicas import links
from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.models.workloads.model import Inventory, Workload
from pytest_k8sha.whatif.standby.rehearsal import StandbyAnswer
from tests.unit.addon_clusters import resource
from tests.unit.experiments.federation.listed_clusters import ListedCluster


def cloudnativepg(name, **replica):
    return resource("Cluster.postgresql.cnpg.io", f"shop/{name}", {"replica": replica})


def zalando(name, **standby):
    return [
        resource("postgresql.acid.zalan.do", f"shop/{name}", {"standby": standby}),
        resource("StatefulSet.apps", f"shop/{name}"),
        resource("Deployment.apps", f"shop/{name}-pooler"),
    ]


def pair(primary, standby):
    def inventory(objects):
        return Inventory(
            workloads=[Workload(obj) for obj in objects if obj["kind"] != "postgresql"]
        )

    found = list(links.between(ListedCluster("east", *primary), ListedCluster("west", *standby)))
    return standbys.pair(
        "east", inventory(primary), "west", inventory(standby), is_declared=True, links=found
    )


def names(pairing):
    return {each.primary.name: each.standby.name for each in pairing.pairs}


@pytest.mark.parametrize("copy", [dict, redact])
def test_a_replica_is_paired_only_with_its_source(copy):
    source = copy(cloudnativepg("pg-a", primary="pg-a", source="pg-b"))
    replica = copy(cloudnativepg("pg-b", primary="pg-a", source="pg-a"))

    pairing = pair([cloudnativepg("users"), source], [replica])

    assert names(pairing) == {"pg-a": "pg-b"}
    assert [workload.name for workload in pairing.missing] == ["users"]


def test_a_zalando_standby_is_paired_together_with_its_pooler():
    pairing = pair(zalando("pg-a"), zalando("pg-b", s3_wal_path="s3://wal/spilo/pg-a/wal"))

    assert names(pairing) == {"pg-a": "pg-b", "pg-a-pooler": "pg-b-pooler"}


def test_the_replica_of_a_local_database_does_not_count():
    local = [cloudnativepg("reports"), cloudnativepg("pg-b", enabled=True, source="reports")]

    assert pair([cloudnativepg("pg-a")], local).missing


def test_a_database_with_a_possible_replica_is_neither_paired_nor_missing():
    pairing = pair([cloudnativepg("pg-a")], [cloudnativepg("pg-b", enabled=True, source="origin")])

    assert [workload.name for workload, _ in pairing.left_out] == ["pg-a"]


@pytest.mark.parametrize(
    ("kind", "image", "is_advised"),
    [
        ("Deployment.apps", "web:1", True),
        ("StatefulSet.apps", "postgres:17", False),
        ("Queue.example.com", "queue:1", False),
    ],
)
def test_zero_replicas_are_advised_only_for_an_application(kind, image, is_advised):
    template = {"spec": {"containers": [{"name": "main", "image": image}]}}
    obj = resource(kind, "shop/main", {"template": template})
    workload = Workload(obj, None if kind.endswith(".apps") else template)
    pairing = standbys.Pairing("east", "west", is_declared=True, missing=[workload])

    (finding,) = StandbyAnswer(pairing, [], [], []).findings()

    assert ("0 replicas" in finding.remedy) is is_advised
