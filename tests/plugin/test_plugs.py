"""What a project plugs into the availability suite by hooks reaches its checks."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.plugin.conftest import Inner

PLUGS = """
class Cart:
    name, namespace = "cart", "shop"
    def __str__(self): return "Redis shop/cart"

class Redis:
    engine, selector = "Redis", "app=redis"
    def discover(self, cluster, namespaces=()): return [Cart()] if "shop" in namespaces else []

class Pool:
    kind = "DiskPool"

def behind_the_wall(services, ingress, kind): return services[0]

def pytest_k8sha_stateful_plugs(config): return [Redis()]
def pytest_k8sha_storage_systems(config): return [Pool()]
def pytest_k8sha_ingress_finders(config): return [behind_the_wall]
"""

TESTS = """
from suites.availability.conftest import databases, ingress_finders, namespaces, storage_systems

def test_a_database(databases): assert [str(one) for one in databases] == ["Redis shop/cart"]
def test_storage(storage_systems): assert [one.kind for one in storage_systems] == ["DiskPool"]
def test_a_gate(ingress_finders): assert [one.__name__ for one in ingress_finders] == ["behind_the_wall"]
"""


def test_the_suite_has_the_plugs_of_a_project(real: Inner) -> None:
    """Another database, a storage system, a way to find an ingress controller; what no plug knows is told with all."""
    real.write(TESTS, conftest=PLUGS)
    real.run("--k8sha-namespace=shop").assert_outcomes(passed=3)
    real.run("--k8sha-namespace=default", "-k", "database")
    assert "PostgreSQL: pods with" in real.results()["test_a_database[local]"]["reason"]
    assert "Redis: pods with app=redis" in real.results()["test_a_database[local]"]["reason"]
