"""pytest test_chart.py --k8sha-cluster dev=kind, with helm on PATH"""

import secrets

import pytest


def sql(cluster, statement):
    result = cluster.execute("statefulset/db", ["psql", "-Atc", statement])
    assert result.code == 0, result.stderr
    return result.stdout.strip()


@pytest.mark.k8sha_impact("disrupt")
def test_an_order_survives_a_crash_of_the_database(cluster, apply):
    apply("chart", password=secrets.token_hex())
    cluster.wait("job/migrate")
    sql(cluster, "insert into orders (item) values ('tea')")
    cluster.kill("statefulset/db")
    assert sql(cluster, "select item from orders") == "tea"
