"""The set-ups of fleets. The lab's cluster is east, and has the mutants. West is a second control plane."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from tempfile import mkdtemp
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.api.fleet import Fleet
from pytest_k8sha.api.overview import look
from pytest_k8sha.checks.failover import endpoints
from pytest_k8sha.clusters.kube import kubeconfig, manifests
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.experiments.federation.plan import Plan
from pytest_k8sha.systems import cilium, external_dns
from tests.conftest import kept
from tests.integration.helpers import name_server
from tests.mutants import fleets
from tests.properties.helpers.evaluation import reader
from tests.properties.helpers.lab import Lab
from tests.properties.helpers.setups import (
    FIXTURES,
    MUTANTS,
    Case,
    Setup,
    combined,
    mutants_of,
    named_mutants,
)

WEST = "west=local,nodes=1,node_grace=600,start_timeout=400,audit=none"
SHOP = FIXTURES / "federation" / "shop.yaml"
RECORDS = external_dns.SYSTEM.fixtures / "good.yaml"
MESH = cilium.SYSTEM.fixtures / "good.yaml"

EAST_ADDRESS = "127.0.0.2"
WEST_ADDRESS = "127.0.0.3"
SLOW_ADDRESS = "127.0.0.4"
ZONE = {
    "kubernetes.default.svc": EAST_ADDRESS,
    "shop.example": EAST_ADDRESS,
    "kubernetes.default": WEST_ADDRESS,
    "kubernetes": SLOW_ADDRESS,
}
"""The names that the plan and its mutants use."""
WEST_ID = {
    "apiVersion": "about.k8s.io/v1beta1",
    "kind": "ClusterProperty",
    "metadata": {"name": "cluster.clusterset.k8s.io"},
    "spec": {"value": "blue"},
}
FAILOVER_PLAN = {
    "service": {"url": "http://127.0.0.1:1/"},
    "members": {"east": {"priority": 1}, "west": {"priority": 2}},
    "mechanism": {"orders": dict.fromkeys(("status", "switch", "drain", "failback"), "true")},
    "objectives": {"rto": "3m"},
}
"""Only its RTO is read."""


class TwoClusters:
    def __init__(self, lab, stack):
        self.folder = Path(mkdtemp(dir=lab.cluster.private))
        self.east = _connect(lab.cluster, replace(lab.cluster.state, name="east"))

        local = stack.enter_context(kept(self.folder / "west", WEST))
        self.west = _connect(lab.cluster, local.state)
        self._west_lab = Lab(self.west)

    def put_on_west(self, objects):
        self._west_lab.load(Case(Setup("west", [], support=objects)))

    def fleet(self, _case):
        return Fleet({"east": reader(self.east), "west": reader(self.west)}, {}, {})


class CiliumMesh(TwoClusters):
    def load(self, case):
        # The mutant renames east, and leaves it the ID that an unchanged west has.
        text = MESH.read_text()
        if not case.mutant:
            text = text.replace('east, cluster-id: "1"', 'west, cluster-id: "2"')
        self.put_on_west([*case.setup.support, *yaml.safe_load_all(text)])


class Federation(TwoClusters):
    """Adds a name server, the addresses of the shop, and further contexts for west."""

    def __init__(self, lab, stack):
        super().__init__(lab, stack)
        self.failover_plan = self.folder / "failover.yaml"
        self.failover_plan.write_text(yaml.safe_dump(FAILOVER_PLAN))
        self._values = {
            "names": stack.enter_context(name_server.serving(ZONE)),
            "port": str(self._serve_shop(stack)),
            "ca": str(Path(self.east.state.place, "pki", "ca.crt")),
        }
        _record_probes(stack.enter_context(pytest.MonkeyPatch.context()))

        fleets.await_leaders(self.west)
        fleets.furnish(self.west)
        wanted = {"poor": "poor", "twin": "twin"}
        contexts = fleets.contexts(self.folder, self.west, self.west.state.kubeconfig, wanted)
        self._contexts = stack.enter_context(contexts)

    def _serve_shop(self, stack):
        """Returns the shop's port. The API server of east answers at each of its addresses."""
        server = urlsplit(kubeconfig.load(self.east.state.kubeconfig, None).server).port
        port = stack.enter_context(fleets.relay(server, host=EAST_ADDRESS))
        stack.enter_context(fleets.relay(server, host=WEST_ADDRESS, own=port))
        stack.enter_context(fleets.relay(server, host=SLOW_ADDRESS, own=port, wait=0.6))
        return port

    def load(self, case):
        # In the mutant, external-dns has the same configuration in both clusters.
        records = RECORDS.read_text()
        if not case.mutant:
            records = records.replace("east", "west").replace("PRIMARY", "SECONDARY")

        shop = manifests.load([SHOP])
        for obj in shop:
            if (obj["kind"], name_of(obj)) == ("Deployment", "web"):
                obj["spec"]["replicas"] = 2
        self.put_on_west([*case.setup.support, *shop, *yaml.safe_load_all(records), WEST_ID])

        for cluster, address in ((self.east, EAST_ADDRESS), (self.west, WEST_ADDRESS)):
            status = {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}}
            cluster.resource("v1", "Service").patch("web", status, "shop", subresource="status")

    def fleet(self, case):
        clusters = dict(super().fleet(case))
        broken = {}
        contexts = case.mutant.contexts if case.mutant else {}
        for name, fault in contexts.items():
            if fault == "dead":
                broken[name] = "connection refused"
                continue

            file = self._contexts[name]["kubeconfig"]
            state = replace(self.west.state, name=name, context=name, kubeconfig=file)
            clusters[name] = reader(_connect(self.west, state))
        return Fleet(clusters, broken, {})

    def plan(self, case):
        plan = yaml.safe_load(SHOP.with_name("plan.yaml").read_text())
        plan["networks"] = [{"clusters": ["east", "west"], "routes": ["pods"]}]
        plan["ranges"] = {"west": {"pods": ["10.20.0.0/16"]}}
        plan["propagation"]["within"] = 0  # a recording does not change

        if case.mutant:
            for key, entries in case.mutant.plan.items():
                plan[key] += entries
        return Plan.model_validate(manifests.fill(plan, self._values))


def _connect(like, state):
    return Cluster(state, like.provider, run=like.run, private=like.private)


def _record_probes(patch):
    """Sends the same probes only once, so that all evaluations see the same latency."""
    ask = endpoints.ask
    replies = {}

    def ask_once(requests, **options):
        # Each evaluation writes the CA certificates to new files.
        key = repr([{**request, "ca": ""} for request in requests])
        if key not in replies:
            replies[key] = ask(requests, **options)
        return replies[key]

    patch.setattr(endpoints, "ask", ask_once)


def _in_namespace(namespace, mutant):
    """Limits the changes of a mutant to its own part of the set-up."""
    changes = [change.model_copy(update={"namespace": namespace}) for change in mutant.patch]
    return mutant.model_copy(update={"patch": changes})


def _broken_objects():
    of_shop = [m for m in MUTANTS.values() if (m.suite, m.base) == ("federation", "good")]
    parts = [
        *mutants_of("failover"),
        *(mutant for mutant in MUTANTS.values() if mutant.suite == "addresses"),
        *(_in_namespace("shop", mutant) for mutant in of_shop),
        *(_in_namespace("dns", mutant) for mutant in mutants_of("records", "two-clusters")),
    ]
    mutant = combined("objects", parts)
    for part in parts:
        for key, entries in part.plan.items():
            mutant.plan.setdefault(key, []).extend(entries)
    return mutant


def _broken_contexts():
    parts = named_mutants(
        "failover",
        "context-dead",
        "context-lacks-permissions",
        "context-token-of-an-hour",
        "context-duplicate",
    )
    mutant = combined("contexts", parts)
    for part in parts:
        mutant.contexts |= part.contexts
    return mutant


def _fleet(lab, case):
    return lab.environment.fleet(case)


SAME_CLUSTER_ID = MUTANTS["network-addons/cilium-same-cluster-id"]
SETUPS = [
    Setup(
        "fleet",
        [_broken_objects(), _broken_contexts()],
        [SHOP, RECORDS],
        manifests.load([FIXTURES / "crds" / "multicluster.yaml", RECORDS.with_name("crd.yaml")]),
        {
            "fleet": _fleet,
            "fleet_overview": look,
            "declared_primaries": lambda: {"west": "east"},
            "federation_plan": lambda lab, case: lab.environment.plan(case),
            "_k8sha": lambda lab: SimpleNamespace(failover_plan=lab.environment.failover_plan),
        },
        # Their mutants change the latency, the certificate or the version of a server, and no kind has those.
        checks=["FLT-API-002", "FLT-CRD-002", "FLT-VER-001"],
        environment=Federation,
        shares_fixtures=True,
    ),
    Setup(
        "cilium-mesh",
        [SAME_CLUSTER_ID],
        [MESH],
        manifests.load([MESH.with_name("crd.yaml")]),
        {
            "fleet": _fleet,
            "cluster": lambda fleet: fleet["west"],
            "federation_plan": lambda: Plan.model_validate(SAME_CLUSTER_ID.plan),
        },
        environment=CiliumMesh,
    ),
]
