"""Seeded random set-ups. Each has its own nodes, zones and namespace, so that many fit into one cluster."""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from pytest_k8sha.clusters.kube.objects import labels_of, name_of
from tests.integration.whatif import source_objects as build
from tests.integration.whatif.source_objects import HOST, REQUIRED, ZONE, Object

STYLES = ("roomy", "uniform", "mixed")
"""``roomy``: any node has room for all pods, and a workload has one placement rule. ``uniform``: nodes are tight, and
pods differ only in their priority. ``mixed``: nodes are tight, and sizes, rules and exceeded quotas are combined."""
MAX_NODES = 6
PRIORITY_CLASSES = [
    build.manifest("scheduling.k8s.io/v1", "PriorityClass", f"priority-{value}", value=value) for value in range(3)
]
_BUDGETS = (
    {"maxUnavailable": 1},
    {"maxUnavailable": 0},
    {"minAvailable": 1},
    {"minAvailable": 2},
    {"minAvailable": "50%"},
)
_UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute"}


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

    def targets(self, fault: str) -> tuple[str, ...]:
        """The nodes that a fault hits."""
        rng = random.Random(f"{self.seed} {fault}")  # noqa: S311 - reproducible
        key, chosen = {"zone": ZONE, "node": HOST}.get(fault) or rng.choice((ZONE, HOST)), rng.choice(self.nodes)
        return tuple(
            name_of(n) for n in self.nodes if fault == "upgrade" or labels_of(n)[key] == labels_of(chosen)[key]
        )

    def leaves_no_choice(self, workload: str, fault: str) -> bool:
        """Whether a workload ends with the same number of replicas whichever nodes the scheduler picks. In a drain,
        pods move one after another, so each choice and its timing can restrict the next."""
        traits = " ".join(self.traits[workload])
        is_sequential = any(trait in traits for trait in ("spread", "podAffinity", "OrderedReady"))
        return self.style != "mixed" and not (fault in {"drain", "upgrade"} and is_sequential)


def generate(seed: int) -> SetUp:
    rng, style = random.Random(seed), STYLES[seed % len(STYLES)]  # noqa: S311 - reproducible
    setup, zones = SetUp(seed, style, []), rng.choice(("ab", "abc", "abc"))
    for index in range(rng.randint(3, MAX_NODES)):
        dedicated = "blue" if style != "uniform" and index > 1 and rng.random() < 0.25 else ""
        labels = {"setup": setup.namespace, ZONE: f"s{seed}-{zones[index % len(zones)]}", "pool": dedicated or "shared"}
        cpu = rng.choice((64, 96) if style == "roomy" else (2, 3, 4))
        setup.nodes.append(build.node(1 + seed % 100 * MAX_NODES + index, f"s{seed}-n{index}", labels, cpu, dedicated))
    setup.spare_quota = rng.choice((None, None, None, 0, 3, -1 if style == "mixed" else 0))
    for _ in range(rng.randint(4, 6)):
        add_workload(setup, rng)
    return setup


def add_workload(setup: SetUp, rng: random.Random, container: Object | None = None) -> None:
    """``container`` overrides fields of the container, for nodes that really run it."""
    path, is_uniform = f"{setup.namespace}/w{len(setup.traits)}", setup.style == "uniform"
    kind = "Deployment" if is_uniform else rng.choices(("Deployment", "StatefulSet", "Pod"), (6, 3, 1))[0]
    size = ("1", "1Gi") if is_uniform else (rng.choice(("250m", "500m", "1", "1500m")), rng.choice(("1Gi", "4Gi")))
    pod: Object = {
        "containers": [build.container("app", *size) | (container or {})],
        "nodeSelector": {"setup": setup.namespace},
        "priorityClassName": f"priority-{rng.choice((0, 0, 0, 1, 2))}",
        "terminationGracePeriodSeconds": 1,
        "tolerations": [build.taint("blue")] * rng.randint(0, 1) + [_UNREACHABLE | {"tolerationSeconds": 4}],
    }
    traits, rules = [kind, *size, pod["priorityClassName"]], _rules(setup, rng, path, pod)
    for rule in rng.sample(list(rules), {"roomy": 1, "uniform": 0, "mixed": rng.randint(0, 2)}[setup.style]):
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
        # If a pod is replaced under its name at once, the disruption controller counts it as evicted for 2 minutes.
        setup.objects[-1]["spec"]["template"]["metadata"]["annotations"] = {"k8sha.dev/stop-after": "300ms"}
        for number in range(0 if is_uniform else rng.choices((0, 1, 2), (9, 10, 1))[0]):
            limit = rng.choice(_BUDGETS)
            setup.objects.append(build.budget(f"{path}-{number}", build.app(path), **limit))
            traits.append(str(limit))
    setup.traits[build.app(path)["app"]] = traits


def _rules(setup: SetUp, rng: random.Random, path: str, pod: Object) -> dict[str, Object]:
    """The placement rules to draw from, each as fields of the pod spec."""
    first, second = map(labels_of, rng.sample(setup.nodes, 2))
    port = {"containerPort": 8080, "hostPort": 20000 + (0 if setup.style == "mixed" else len(setup.traits))}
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
            other = rng.choice((path, "w0")) if setup.style == "mixed" else path
            rules[f"{rule} to {other} by {domain}"] = {"affinity": build.affinity(rule, other, key)}
        for policy in ("Honor", "Ignore"):
            constraint = build.spread(path, key, nodeTaintsPolicy=policy, maxSkew=(skew := rng.choice((1, 1, 2))))
            rules[f"spread by {domain}, {policy}, skew {skew}"] = {"topologySpreadConstraints": [constraint]}
    return rules


def _volumes(path: str, key: str, nodes: Sequence[Object]) -> Iterator[Object]:
    for ordinal, node in enumerate(nodes):
        claim = f"{path.replace('/', '/data-')}-{ordinal}"
        yield from build.volume(claim, key, labels_of(node)[key], {"hostPath": {"path": "/var/local"}})
