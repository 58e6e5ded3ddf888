# ruff: noqa: ARG002
"""Plug-ins of a project, one for each hook, as the docs describe them."""

from contextlib import nullcontext
from pathlib import Path

from pydantic import BaseModel

from pytest_k8sha import Impact, Persona, Tenant, nonce
from pytest_k8sha.clusters.cleanup.undo import Undo
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Target
from pytest_k8sha.extension import StorageHealthRule, begin_fault, end_fault

HERE = Path(__file__).parent


class NoOptions(BaseModel):
    pass


class Lent:
    """Clusters that the platform team lends for a run: the argument names the kubeconfig."""

    name = "lent"
    options = NoOptions

    def create(self, request):
        return ClusterState(
            request.name,
            self.name,
            str(request.place),
            request.argument,
            made=True,
            ceiling=Impact.DISRUPT,
        )

    def delete(self, state):
        pass

    def alive(self, state):
        return Path(state.kubeconfig).exists()

    def gone(self, state):
        return True

    def capabilities(self, state):
        return {"nodes:real": "the platform team says so"}

    def logs(self, state):
        return {}

    def faults(self, state):
        return None

    def issuer(self, state):
        return None

    def etcd(self, state):
        return None

    def listeners(self, state):
        return ()

    def storage(self, state):
        return None

    def dial(self, state, address, port):
        return address, port


class ShelfOptions(BaseModel):
    colour: str = "red"


class Shelf:
    """A tenant is a namespace with a colour."""

    name = "shelf"
    options = ShelfOptions
    promises = frozenset({"lifecycle"})
    argument = "colour"
    default = ""
    several = 1

    def prepare(self, order):
        name = order.name or nonce("shelf")
        return [
            order.model_copy(update={"name": name, "namespaces": [name], "promises": ["lifecycle"]})
        ]

    def create(self, cluster, order):
        colour = self.options.model_validate(order.keys).colour
        cluster.resource("v1", "Namespace").create(
            {"metadata": {"name": order.name, "labels": {"colour": colour}}}
        )
        cluster.await_namespace(order.name)
        return self.describe(cluster, order)

    def describe(self, cluster, order):
        people = {
            "developer": Persona(cluster, "developer", user="dora", groups=("shelf",)),
            "workload": Persona(cluster, "workload", account="default", namespace=order.name),
        }
        return Tenant(cluster, order.name, (order.name,), people, spec=order, model=self)

    def delete(self, tenant):
        tenant.cluster.delete_namespace(tenant.namespace, wait=False)


class Thief:
    """Takes ConfigMaps away, and puts them back."""

    name = "thief"

    def __init__(self, cluster):
        self.cluster, self.number = cluster, 0
        self.maps = cluster.resource("v1", "ConfigMap")

    def _there(self, order):
        return (
            self.maps.find("till", order.spec.manifest.object["metadata"]["namespace"]) is not None
        )

    def resolve(self, order):
        space = order.spec.manifest.object["metadata"]["namespace"]
        targets = (Target("ConfigMap", "till", space),) if self._there(order) else ()
        return Candidates(targets, population=2, counted="ConfigMaps", instead="there is no till")

    def risks(self, order, chosen):
        return {"empty": []}

    def steady(self, order):
        return Observation(self._there(order), "the till is looked for")

    def inject(self, plan):
        (target,) = plan.targets
        path = f"/api/v1/namespaces/{target.namespace}/configmaps"
        back = Undo("POST", path, {"metadata": {"name": target.name}})
        self.number = begin_fault(self.cluster, str(target), [back])
        self.maps.delete(target.name, target.namespace)

    def observe(self, plan):
        return Observation.all_of([Observation(not self._there(plan.order), "the till is gone")])

    def lasts(self, plan):
        return True

    def recover(self, plan):
        if not self._there(plan.order):
            self.maps.create({"metadata": {"name": "till"}}, plan.targets[0].namespace)
        end_fault(self.cluster, self.number)
        return "the till is back"


class Crate:
    """Brings objects to the clusters of a fleet."""

    name = "crate"
    marks = ("crate.example/",)

    def __init__(self, clusters):
        self.clusters = clusters

    def members(self):
        return list(self.clusters)

    def apply(self, objects, own=()):
        for cluster in self.clusters.values():
            cluster.apply(objects)

    def status(self):
        return dict.fromkeys(self.clusters, "")

    def remove(self, objects):
        for cluster in self.clusters.values():
            for one in objects:
                cluster.resource(one["apiVersion"], one["kind"]).delete(one["metadata"]["name"])


class Redis:
    """A database that is known by a label of its namespace."""

    name = "carts"

    def __init__(self, namespace):
        self.namespace = namespace

    def __str__(self):
        return "Redis carts"

    def members(self):
        return ["redis-0", "redis-1"]

    def container(self, member):
        return "redis"

    def primaries(self):
        return ["redis-0"]

    def is_synchronous(self):
        return False

    def lagging(self, timeout):
        return {}

    def temporary_tables(self, names):
        return nullcontext()

    def connect(self, member, table):
        raise NotImplementedError


class RedisOperator:
    engine = "Redis"
    selector = "app=redis"

    def discover(self, cluster, namespaces):
        return [Redis("default")]


def wrong(pool):
    if pool["data"]["state"] != "online":
        yield f"it is {pool['data']['state']}"


def by_name(services, ingress, kind):
    return next((s for s in services if s["metadata"]["name"] == "edge"), None)


def pytest_k8sha_providers(config):
    return [Lent()]


def pytest_k8sha_tenancy_models(config):
    return [Shelf()]


def pytest_k8sha_chaos_engines(config):
    return {"thieves.example": Thief}


def pytest_k8sha_federation_engines(config):
    return [Crate]


def pytest_k8sha_stateful_plugs():
    return [RedisOperator()]


def pytest_k8sha_storage_systems(config):
    return [
        StorageHealthRule(
            "v1",
            "ConfigMap",
            "every pool is online",
            "see its node",
            wrong,
            skip_reason=lambda pool: "" if pool["metadata"]["name"] == "pool" else "it is no pool",
        )
    ]


def pytest_k8sha_ingress_finders(config):
    return [by_name]


def pytest_k8sha_fleet(config, fleet):
    """The clusters are there, and no test has begun."""
    for cluster in fleet.values():
        cluster.resource("v1", "Namespace").create({"metadata": {"name": "pools"}})
        cluster.resource("v1", "ConfigMap").create(
            {"metadata": {"name": "pool"}, "data": {"state": "online"}}, "pools"
        )


def pytest_k8sha_result(config, result):
    with (HERE / "verdicts.txt").open("a") as file:
        file.write(
            f"{result['check'] or result['nodeid'].partition('::')[2]}: {result['verdict']}\n"
        )
