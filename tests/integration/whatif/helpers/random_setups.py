"""Seeded random set-ups. Each has its own nodes, zones and namespace, so that many fit into one cluster."""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from pytest_k8sha.core.kubernetes.objects import Object, labels_of, name_of
from tests.integration.whatif.helpers import source_objects as build
from tests.integration.whatif.helpers.source_objects import HOST, REQUIRED, ZONE

STYLES = ("roomy", "uniform", "mixed", "combined", "owners")
"""``roomy``: any node has room for all pods, and a workload has one placement rule. ``uniform``: nodes are tight, and
pods differ only in their priority. ``mixed``: nodes are tight, and sizes, rules and exceeded quotas are combined.
``combined``: any node has room, and a workload has several rules, volumes with a limit for each node, and an update
strategy. ``owners``: any node has room, and each kind of owner has a budget."""
CUSTOM_OWNERS = ("Herd", "Flock")
"""Only the first has a scale subresource. `LiveSetUp` acts as their operator."""
OWNERS = (
    "Deployment",
    "StatefulSet",
    "ReplicaSet",
    "ReplicationController",
    "Job",
    "DaemonSet",
    "Pod",
    *CUSTOM_OWNERS,
)
DRIVER = "disk.example.com"
MAX_NODES = 6
PRIORITY_CLASSES = [
    build.manifest("scheduling.k8s.io/v1", "PriorityClass", f"priority-{value}", value=value)
    for value in range(3)
]
_BUDGETS = (
    {"maxUnavailable": 1},
    {"maxUnavailable": 0},
    {"minAvailable": 1},
    {"minAvailable": 2},
    {"minAvailable": "50%"},
)
_STRATEGIES = ((1, 0), (0, 1), (1, 1))
"""maxSurge and maxUnavailable."""
_UNREACHABLE = {
    "key": "node.kubernetes.io/unreachable",
    "operator": "Exists",
    "effect": "NoExecute",
}


def _definition(kind: str, *, scalable: bool) -> Object:
    scale = {
        "scale": {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    }
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": schema,
        "subresources": scale if scalable else {},
    }
    names = {"kind": kind, "plural": f"{kind.lower()}s"}
    spec = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]}
    return build.manifest(
        "apiextensions.k8s.io/v1",
        "CustomResourceDefinition",
        f"{names['plural']}.example.com",
        spec=spec,
    )


CLUSTER_OBJECTS = [
    *PRIORITY_CLASSES,
    *(_definition(kind, scalable=kind == CUSTOM_OWNERS[0]) for kind in CUSTOM_OWNERS),
    build.manifest("storage.k8s.io/v1", "CSIDriver", DRIVER, spec={"attachRequired": False}),
]


@dataclass
class SetUp:
    seed: int
    style: str
    nodes: list[Object]
    objects: list[Object] = field(default_factory=list)
    spare_quota: int | None = None
    """The pods that a quota allows beyond the running ones."""
    traits: dict[str, list[str]] = field(default_factory=dict)
    """What was drawn for each workload."""

    @property
    def namespace(self) -> str:
        return f"seed-{self.seed}"

    @property
    def rolling(self) -> list[Object]:
        """The workloads that a rollout restarts."""
        return [obj for obj in self.objects if obj["kind"] in {"Deployment", "StatefulSet"}]

    @property
    def nodes_by_claim(self) -> dict[str, set[str]]:
        """The nodes that can mount each claim."""
        result = {}
        for spec in (obj["spec"] for obj in self.objects if obj["kind"] == "PersistentVolume"):
            [rule] = spec["nodeAffinity"]["required"]["nodeSelectorTerms"][0]["matchExpressions"]
            nodes = (node for node in self.nodes if labels_of(node)[rule["key"]] in rule["values"])
            result[spec["claimRef"]["name"]] = set(map(name_of, nodes))
        return result

    def targets(self, fault: str) -> tuple[str, ...]:
        """The nodes that a fault hits."""
        rng = random.Random(f"{self.seed} {fault}")  # noqa: S311 - reproducible
        key, chosen = (
            {"zone": ZONE, "node": HOST}.get(fault) or rng.choice((ZONE, HOST)),
            rng.choice(self.nodes),
        )
        return tuple(
            name_of(n)
            for n in self.nodes
            if fault == "upgrade" or labels_of(n)[key] == labels_of(chosen)[key]
        )

    def leaves_no_choice(self, workload: str, fault: str) -> bool:
        """Whether a workload ends with the same number of replicas whichever nodes the scheduler picks. In a drain,
        pods move one after another, so each choice and its timing can restrict the next."""
        traits = " ".join(self.traits[workload])
        is_sequential = any(trait in traits for trait in ("spread", "podAffinity", "OrderedReady"))
        return self.style not in {"mixed", "combined"} and not (
            fault in {"drain", "upgrade"} and is_sequential
        )


def generate(seed: int) -> SetUp:
    rng, style = random.Random(seed), STYLES[seed % len(STYLES)]  # noqa: S311 - reproducible
    setup, zones = SetUp(seed, style, []), rng.choice(("ab", "abc", "abc"))
    for index in range(rng.randint(3, MAX_NODES)):
        dedicated = "blue" if style != "uniform" and index > 1 and rng.random() < 0.25 else ""
        labels = {
            "setup": setup.namespace,
            ZONE: f"s{seed}-{zones[index % len(zones)]}",
            "pool": dedicated or "shared",
        }
        cpu = rng.choice((2, 3, 4) if style in {"uniform", "mixed"} else (64, 96))
        setup.nodes.append(
            build.node(
                1 + seed % 100 * MAX_NODES + index, f"s{seed}-n{index}", labels, cpu, dedicated
            )
        )
    if style == "combined":
        setup.objects += [
            _volume_limit(name_of(node), rng.choice((1, 2, 8))) for node in setup.nodes
        ]
        for _ in range(rng.randint(4, 6)):
            _add_combined(setup, rng)
        return setup
    if style == "owners":
        for kind in OWNERS:
            _add_owner(setup, rng, kind)
        return setup
    setup.spare_quota = rng.choice((None, None, None, 0, 3, -1 if style == "mixed" else 0))
    for _ in range(rng.randint(4, 6)):
        add_workload(setup, rng)
    return setup


def add_workload(setup: SetUp, rng: random.Random, container: Object | None = None) -> None:
    """``container`` overrides fields of the container, for nodes that really run it."""
    path, is_uniform = f"{setup.namespace}/w{len(setup.traits)}", setup.style == "uniform"
    kind = (
        "Deployment"
        if is_uniform
        else rng.choices(("Deployment", "StatefulSet", "Pod"), (6, 3, 1))[0]
    )
    size = (
        ("1", "1Gi")
        if is_uniform
        else (rng.choice(("250m", "500m", "1", "1500m")), rng.choice(("1Gi", "4Gi")))
    )
    pod: Object = {
        "containers": [build.container("app", *size) | (container or {})],
        "nodeSelector": {"setup": setup.namespace},
        "priorityClassName": f"priority-{rng.choice((0, 0, 0, 1, 2))}",
        "terminationGracePeriodSeconds": 1,
        "tolerations": [build.taint("blue")] * rng.randint(0, 1)
        + [_UNREACHABLE | {"tolerationSeconds": 4}],
    }
    traits, rules = [kind, *size, pod["priorityClassName"]], _rules(setup, rng, path, pod)
    for rule in rng.sample(
        list(rules), {"roomy": 1, "uniform": 0, "mixed": rng.randint(0, 2)}[setup.style]
    ):
        pod |= rules[rule]
        traits.append(rule)
    spec: Object = {"replicas": rng.randint(1, 4)}
    if kind == "StatefulSet":
        spec["podManagementPolicy"] = rng.choice(("OrderedReady", "Parallel"))
        traits.append(spec["podManagementPolicy"])
        if key := rng.choice(("", ZONE, ZONE, HOST)):
            spec["volumeClaimTemplates"] = [build.claim_template()]
            setup.objects += _volumes(path, key, rng.choices(setup.nodes, k=spec["replicas"]))
            traits.append(f"volumes by {key}")
    if kind == "Pod":
        setup.objects.append(build.manifest("v1", kind, path, build.app(path), spec=pod))
    else:
        setup.objects.append(build.workload(kind, path, pod, **spec))
        count = 0 if is_uniform else rng.choices((0, 1, 2), (9, 10, 1))[0]
        traits += _add_budgets(setup, path, [rng.choice(_BUDGETS) for _ in range(count)])
    setup.traits[build.app(path)["app"]] = traits


def _add_combined(setup: SetUp, rng: random.Random) -> None:
    path, pod = f"{setup.namespace}/w{len(setup.traits)}", _small_pod(setup, rng)
    kind, spec = (
        rng.choice(("Deployment", "Deployment", "StatefulSet")),
        {"replicas": rng.randint(2, 8)},
    )
    traits, rules = [kind], _rules(setup, rng, path, pod)
    for rule in rng.sample(
        [rule for rule in rules if not rule.startswith("spread")], rng.randint(0, 2)
    ):
        pod |= rules[rule] | {"affinity": pod.get("affinity", {}) | rules[rule].get("affinity", {})}
        traits.append(rule)
    for key in rng.choice(((), (HOST,), (ZONE,), (HOST, ZONE), (HOST, ZONE), (HOST, ZONE))):
        fields = {
            "nodeTaintsPolicy": rng.choice(("Honor",) * 5 + ("Ignore",)),
            "maxSkew": rng.choice((1, 1, 1, 2)),
        }
        fields |= rng.choice(({}, {}, {}, {"minDomains": rng.randint(2, 3)}))
        fields |= (
            rng.choice(({}, {"matchLabelKeys": ["pod-template-hash"]}))
            if kind == "Deployment"
            else {}
        )
        pod.setdefault("topologySpreadConstraints", []).append(build.spread(path, key, **fields))
        traits.append(f"spread by {key} {fields}")
    mode, zones = (
        rng.choice(("", "", "ReadWriteOnce", "ReadWriteOncePod")),
        [labels_of(n)[ZONE] for n in setup.nodes],
    )
    claims = []
    if kind == "StatefulSet":
        spec["podManagementPolicy"] = "Parallel"
        if mode:
            spec |= {
                "replicas": rng.randint(2, 4),
                "volumeClaimTemplates": [build.claim_template()],
            }
            claims = [
                f"{path.replace('/', '/data-')}-{ordinal}" for ordinal in range(spec["replicas"])
            ]
    else:
        rolling = dict(zip(("maxSurge", "maxUnavailable"), rng.choice(_STRATEGIES), strict=True))
        spec["strategy"] = {"rollingUpdate": rolling}
        traits.append(str(rolling))
        # simulated nodes would let two nodes mount a ReadWriteOnce volume.
        if mode == "ReadWriteOncePod":
            spec["replicas"], claims = 1, [f"{path}-data"]
            pod["volumes"] = [
                {
                    "name": "data",
                    "persistentVolumeClaim": {"claimName": claims[0].partition("/")[2]},
                }
            ]
    for claim in claims:
        source = {"csi": {"driver": DRIVER, "volumeHandle": claim}}
        for obj in build.volume(claim, ZONE, rng.choice(zones), source):
            setup.objects.append(obj | {"spec": obj["spec"] | {"accessModes": [mode]}})
    setup.objects.append(build.workload(kind, path, pod, **spec))
    traits += [f"{mode} volumes"] * bool(claims) + _add_budgets(
        setup, path, [{"maxUnavailable": 1}] * rng.randint(0, 1)
    )
    setup.traits[build.app(path)["app"]] = traits


def _add_owner(setup: SetUp, rng: random.Random, kind: str) -> None:
    path, pod = f"{setup.namespace}/w{len(setup.traits)}", _small_pod(setup, rng)
    obj = build.workload(kind, path, pod, replicas=rng.randint(1, 3))
    template = obj["spec"]["template"]
    if kind == "ReplicationController":
        obj |= {"apiVersion": "v1", "spec": obj["spec"] | {"selector": build.app(path)}}
    elif kind == "DaemonSet":
        del obj["spec"]["replicas"]
        pod["tolerations"] = [build.taint("blue")]
    elif kind == "Job":
        # Without retries, since its controller would wait up to minutes before each.
        template["metadata"]["annotations"] = {"k8sha.dev/complete-after": "24h"}
        pod["restartPolicy"] = "Never"
        obj |= {"apiVersion": "batch/v1", "spec": {"backoffLimit": 0, "template": template}}
    elif kind == "Pod":
        obj = build.manifest("v1", kind, path, build.app(path), spec=pod)
    elif kind in CUSTOM_OWNERS:
        obj |= {
            "apiVersion": "example.com/v1",
            "spec": {"replicas": obj["spec"]["replicas"], "member": template},
        }
    elif kind == "StatefulSet":
        obj["spec"]["podManagementPolicy"] = "Parallel"
    setup.objects.append(obj)
    limits = [rng.choice((*_BUDGETS, {"maxUnavailable": 1}, {"minAvailable": 0}))]
    setup.traits[build.app(path)["app"]] = [kind, *_add_budgets(setup, path, limits)]


def _small_pod(setup: SetUp, rng: random.Random) -> Object:
    return {
        "containers": [build.container("app")],
        "nodeSelector": {"setup": setup.namespace},
        "terminationGracePeriodSeconds": 1,
        "tolerations": [build.taint("blue")] * rng.randint(0, 1)
        + [_UNREACHABLE | {"tolerationSeconds": 4}],
    }


def _add_budgets(setup: SetUp, path: str, limits: Sequence[Object]) -> list[str]:
    """Adds them to the last object, and returns their traits."""
    if template := setup.objects[-1]["spec"].get("template"):
        # If a pod is replaced under its name at once, the disruption controller counts it as evicted for 2 minutes.
        template["metadata"].setdefault("annotations", {})["k8sha.dev/stop-after"] = "300ms"
    setup.objects += [
        build.budget(f"{path}-{n}", build.app(path), **limit) for n, limit in enumerate(limits)
    ]
    return list(map(str, limits))


def _volume_limit(node: str, count: int) -> Object:
    drivers = [{"name": DRIVER, "nodeID": node, "allocatable": {"count": count}}]
    return build.manifest("storage.k8s.io/v1", "CSINode", node, spec={"drivers": drivers})


def _rules(setup: SetUp, rng: random.Random, path: str, pod: Object) -> dict[str, Object]:
    """The placement rules to draw from, each as fields of the pod spec."""
    first, second = map(labels_of, rng.sample(setup.nodes, 2))
    is_shared = setup.style in {"mixed", "combined"}
    port = {"containerPort": 8080, "hostPort": 20000 + (0 if is_shared else len(setup.traits))}
    rules: dict[str, Object] = {
        "no rule": {},
        "host port": {"containers": [pod["containers"][0] | {"ports": [port]}]},
        "tolerates everything": {"tolerations": [{"operator": "Exists"}]},
        "tolerates unreachable": {"tolerations": [_UNREACHABLE]},
        "selects a pool": {"nodeSelector": pod["nodeSelector"] | {"pool": first["pool"]}},
    }
    for domain, key in (("zone", ZONE), ("node", HOST)):
        terms = build.node_terms(key, first[key], second[key])
        rules[f"selects a {domain}"] = {"nodeSelector": pod["nodeSelector"] | {key: first[key]}}
        rules[f"nodeAffinity by {domain}"] = {"affinity": {"nodeAffinity": {REQUIRED: terms}}}
        for rule in ("podAffinity", "podAntiAffinity"):
            other = rng.choice((path, "w0")) if is_shared else path
            rules[f"{rule} to {other} by {domain}"] = {"affinity": build.affinity(rule, other, key)}
        for policy in ("Honor", "Ignore"):
            constraint = build.spread(
                path, key, nodeTaintsPolicy=policy, maxSkew=(skew := rng.choice((1, 1, 2)))
            )
            rules[f"spread by {domain}, {policy}, skew {skew}"] = {
                "topologySpreadConstraints": [constraint]
            }
    return rules


def _volumes(path: str, key: str, nodes: Sequence[Object]) -> Iterator[Object]:
    for ordinal, node in enumerate(nodes):
        claim = f"{path.replace('/', '/data-')}-{ordinal}"
        yield from build.volume(
            claim, key, labels_of(node)[key], {"hostPath": {"path": "/var/local"}}
        )
