"""The rule that Services and PodDisruptionBudgets select pods."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Mapping
from dataclasses import replace
from difflib import SequenceMatcher, get_close_matches
from functools import cache, cached_property, lru_cache, partial
from itertools import islice
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability.networking import service_endpoints, undeployed_ports
from pytest_k8sha.checks.availability.workloads.fixes import services
from pytest_k8sha.checks.availability.workloads.fixes.planner import with_fixes
from pytest_k8sha.checks.availability.workloads.pod_placement import affinity_targets
from pytest_k8sha.checks.availability.workloads.pod_specs.job_templates import (
    can_list_jobs,
    job_templates,
)
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding, ref_of
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.endpoints import is_headless
from pytest_k8sha.core.kubernetes.label_index import LabelIndex
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.ports import (
    declared_numbers,
    numbers_by_name,
    target_of,
)
from pytest_k8sha.core.kubernetes.selectors import required_labels, text
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.workloads import custom_kinds, operators, remedies
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.results import code_of
from pytest_k8sha.models.workloads.state import is_metrics_port
from pytest_k8sha.models.workloads.unread_kinds import WORKLOADS

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.manifests import Manifests
    from pytest_k8sha.models.workloads.model import Inventory, Workload

_STANDBY = frozenset({"replica", "secondary", "slave", "standby", "follower"})
"""Values of a role label that no pod has in a workload with one replica."""
_NAMED_PORTS = "a selector matches at least one pod, and each named targetPort exists in those pods"
_CANDIDATES = 8
"""Limits the label values and workloads that are compared with a selector that matches nothing."""


class _Targets:
    """The pod templates and the pods of one namespace."""

    def __init__(self, inventory: Inventory, namespace: str) -> None:
        self._inventory = inventory
        self._namespace = namespace
        self.unread = inventory.unread
        self.workloads = inventory.indexes.template_labels(namespace)
        templates = [(labels, workload.pod) for labels, workload in self.workloads.items]
        pods = [
            (labels_of(pod), pod.get("spec") or {}) for pod in inventory.indexes.pods[namespace]
        ]
        self.specs = LabelIndex((labels, (labels, spec)) for labels, spec in (*templates, *pods))

    @cached_property
    def _values(self) -> dict[str, list[str]]:
        values = grouped(label for labels, _ in self.specs.items for label in labels.items())
        return {key: sorted(set(of_key)) for key, of_key in values.items()}

    @cached_property
    def _jobs(self) -> LabelIndex[Workload]:
        return job_templates(self._inventory, self._namespace)

    def dead_endpoints(self, service: Object) -> list[Finding]:
        """Returns the failures of a Service whose selector and named ports match."""
        selector = {"matchLabels": service["spec"]["selector"]}
        running = (workload for workload in self.workloads.select(selector) if workload.replicas)
        workloads = sorted(islice(running, _CANDIDATES), key=str)
        jobs = list(islice(self._jobs.select(selector), _CANDIDATES))
        return [
            *service_endpoints.dead_endpoints(self._inventory, service, workloads, jobs),
            *undeployed_ports.undeployed_ports(self._inventory, service),
        ]

    def nearest(self, selector: Mapping[str, str]) -> str:
        """Returns the labels of the pods that match the selector best, reduced to the keys of the selector."""
        candidates = [labels for labels, _ in self.specs.items[:1]]
        for key, value in selector.items():
            for similar in self._similar_values(key, value):
                candidates += [labels for labels, _ in self.specs.sample(key, similar, 2)]

        def likeness(labels: Mapping[str, str]) -> float:
            return sum(_likeness(labels.get(key, ""), value) for key, value in selector.items())

        best = max(candidates, key=likeness, default={})
        if not best:
            return ""

        compared = {key: best[key] for key in selector if key in best}
        return text(compared or best)

    def similar_workloads(self, name: str, selector: Mapping[str, str]) -> list[Workload]:
        """Returns the workloads that have this name, or whose templates match all labels of the selector but one."""
        namesakes = (workload for _, workload in self.workloads.items if workload.name == name)
        found = {id(workload): workload for workload in namesakes}
        for key in selector:
            rest = {other: value for other, value in selector.items() if other != key}
            matching = self.workloads.select({"matchLabels": rest})
            found.update((id(workload), workload) for workload in islice(matching, _CANDIDATES))
        return list(found.values())

    def needs_budget(self, workload: Workload) -> bool:
        """Whether a workload has several replicas, and no PodDisruptionBudget."""
        inventory = self._inventory
        has_several = workload.scalable and inventory.wanted(workload) > 1
        return has_several and not inventory.budgets_of(workload)

    def _similar_values(self, key: str, value: str) -> list[str]:
        """Returns all values of a label, or of too many only the two that sort next to ``value``."""
        values = self._values.get(key, [])
        if len(values) <= _CANDIDATES:
            return values

        position = bisect_left(values, value)
        return values[max(0, position - 1) : position + 1]

    def expected_empty(self, obj: Object, selector: Mapping[str, str]) -> str:
        """Why a selector matches no pod by design, except for one label that is set at run time; else empty."""
        for key, value in selector.items():
            rest = {other: selector[other] for other in selector if other != key}
            is_set_at_run_time = "role" in key.lower() or not self.workloads.has_key(key)
            if not rest or not is_set_at_run_time:
                continue

            for workload in islice(self.workloads.select({"matchLabels": rest}), _CANDIDATES):
                reason = self._reason(obj, workload, key, value)
                if reason:
                    return reason
        return ""

    def _reason(self, obj: Object, workload: Workload, key: str, value: str) -> str:
        """Returns why no pod of a workload has the label now, although one may get it later; else empty."""
        custom = custom_kinds.of(workload)
        if custom and key == custom.revision_label:
            if obj["metadata"]["name"] in custom.idle_services(workload):
                return f"{workload} gives it pods only during a release"

        pods = self._inventory.pods_of(workload)
        if value in _STANDBY and workload.replicas == 1:
            if any(key in labels_of(pod) for pod in pods):
                return f"{workload} has one replica, so no pod has the label {key}={value} (see AVL-WRK-001)"

        if obj.get("kind") == "Service" or self.specs.has_key(key) or not pods:
            return ""
        if _is_relabelled(workload, pods, key) or operators.is_temporary_label(key):
            return f"the pods of {workload} are labelled at run time, and may get the label {key} during an operation"
        return ""


def _is_relabelled(workload: Workload, pods: list[Object], key: str) -> bool:
    """Whether something other than Kubernetes labels the pods of a workload differently, and so may add ``key``."""
    controller_labels = custom_kinds.controller_labels()
    label_sets = []
    for pod in pods:
        label_sets.append({(k, v) for k, v in labels_of(pod).items() if k not in controller_labels})

    differing = set.union(*label_sets) - set.intersection(*label_sets)
    varying = {name for name, _ in differing} - workload.labels.keys()
    if all("topology" in name for name in varying):  # those only follow the node of the pod
        return False

    # A key that resembles an existing one is more likely a typo.
    return not get_close_matches(key, varying, cutoff=0.8)


def _selectors_in(manifests: Manifests) -> Iterator[Finding]:
    """Applies `selectors` to manifests, and weakens the failures that manifests cannot prove.

    A selector may match pods that are in no manifest, or labels that the pods get at run time.
    """
    inventory = manifests.inventory
    selecting = {
        ref_of(obj): obj["spec"].get("selector")
        for obj in (*inventory.services, *inventory.budgets)
    }
    for finding in selectors(inventory):
        if not (finding.object and finding.location.field.startswith("spec.selector")):
            yield finding
            continue

        namespace = finding.object.namespace
        selector = selecting[finding.object]
        other = next(_meant_namespaces(manifests, finding.object, selector), None)
        if other:
            seen = f"its selector matches only pods of another namespace, {other}"
            remedy = "if they are meant, move it there"
            yield replace(finding, seen=seen, remedy=remedy, severity="warning")
        elif not manifests.shows_pods(namespace):
            yield finding.as_inconclusive(f"the manifests do not show all pods of {namespace}")
        elif later := manifests.later_labels(namespace, selector or {}):
            reason = f"pods may get the label {', '.join(later)} while they run"
            yield finding.as_inconclusive(reason)
        else:
            yield finding

    for finding in affinity_targets.unmatched_affinities(inventory):
        seen = f"{finding.seen}, unless such pods are deployed from elsewhere"
        yield replace(finding, seen=seen, severity="warning")


def _meant_namespaces(
    manifests: Manifests, ref: ObjectRef, selector: Object | None
) -> Iterator[str]:
    """Yields the namespaces that have matching pods, and lack such a Service or budget for them."""
    # ``default`` may stand for a namespace that is chosen later.
    if not selector or ref.namespace == "default":
        return

    indexes = manifests.inventory.indexes
    is_service = ref.kind == "Service"
    full = {"matchLabels": selector} if is_service else selector
    selectors_in = indexes.service_selectors if is_service else indexes.budget_selectors
    for name in sorted({*indexes.workloads, *indexes.pods})[:200]:
        pods = [workload.labels for workload in indexes.template_labels(name).select(full)]
        pods += map(labels_of, indexes.pod_labels(name).select(full))
        rivals = selectors_in(name)
        if pods and name != "default" and manifests.shows_pods(name) and not rivals.matching(*pods):
            yield name


@check(
    "AVL-SEL-001",
    "Every Service, PodDisruptionBudget and required pod affinity selects the right pods",
    severity="high",
    impact="observe",
    why="The API server accepts a misspelt selector or targetPort. The Service or its port then has no endpoints, and "
    "the budget protects no pod.",
    remedy="Make the selector equal to the labels of the pods.",
    controls=REDUNDANCY,
    on_manifests=_selectors_in,
    causes=[
        Cause("selects-nothing", "broken", "{object} {selects|select} no pods"),
        Cause(
            "unknown-target-port",
            "broken",
            "{object} {targets|target} a port that some or all of the pods do not have",
            code="unknown-target-port",
            remedy="Set targetPort and protocol to those of a container port, or narrow the selector.",
        ),
        Cause("unknown-target-port", code=service_endpoints.WRONG_PORT),
        Cause(
            "undeployed-target-port",
            "broken",
            "{object} {targets|target} a port that no running pod has",
            code=undeployed_ports.CODE,
            remedy="Roll out the template that has the port, or target a port of the running pods.",
        ),
        Cause(
            "selects-other-pods",
            "broken",
            "{object} also {sends|send} connections to pods that do not serve them",
            code=service_endpoints.OTHER_PODS,
            remedy="Target the port by its name, or give the other pods labels that the Service does not select.",
        ),
        Cause(
            "affinity-selects-nothing",
            "maintenance",
            "{object} would not start again: a required pod affinity matches no pod",
            code=affinity_targets.CODE,
        ),
    ],
    reads=["cronjobs.batch", "jobs.batch"],
    on_copy="configuration",
)
def check_selectors(inventory: Inventory, judge: Judge) -> None:
    """Selectors are matched against the labels of the running pods, including role labels. The check
    skips selectors that match no pod by design, such as the replica Service of a single-instance
    database. Pod templates count too, so a Service passes if all its workloads are scaled to zero.

    A Service's label or named target port fails if the running pods lack it and no rollout will add it:
    the workload that declares it is paused, is scaled to zero, or keeps its pods because of OnDelete or
    a partition. The result is inconclusive for a port number, or if an operator may still replace the pods.

    A Service also fails if it selects the pods of a Job, a CronJob or a worker that do not have its
    target port, or if the protocols of the two ports differ. A number that is declared for TCP, the
    default, may serve UDP too, so that is not reported. A port need not be declared, so a target
    port's number fails only if the pod template does not mention it, and declares another port that
    no Service uses. That is a suggestion unless a setting or a probe confirms the other port.

    These findings are also suggestions: a budget that selects nothing while no similar workload lacks one,
    a port or Service that is only for metrics, one wrong port of a headless Service, and the backend of
    an Ingress that also selects pods without its named target ports.
    """
    judge.add(with_fixes(inventory, selectors(inventory), services.fix_selector))
    judge.add(affinity_targets.unmatched_affinities(inventory))
    if not can_list_jobs(inventory):
        judge.skipped(ObjectRef.for_name("Jobs and CronJobs"), "the user may not list them")


def selectors(inventory: Inventory) -> Iterator[Finding]:
    """Each Service and each PodDisruptionBudget selects pods, and these have each named target port. Skips Services
    without a selector, whose endpoints are managed by hand, ExternalName Services, and selectors that match no pod by
    design."""
    targets_in = cache(partial(_Targets, inventory))
    for service in inventory.services:
        spec = service.get("spec") or {}
        if not spec.get("selector") or spec.get("type") == "ExternalName":
            yield Finding.not_applicable(service, "it has no selector")
            continue

        targets = targets_in(service["metadata"].get("namespace", ""))
        result = _judge_service(service, targets)
        failures = targets.dead_endpoints(service) if result.is_passed else []
        if result.is_passed and not can_list_jobs(inventory):
            reason = "it may also select the pods of Jobs or CronJobs, which the user may not list"
            result = Finding.skipped(service, reason)
        yield from failures or [result]

    for budget in inventory.budgets:
        yield _judge_budget(budget, targets_in(budget["metadata"].get("namespace", "")))


def _judge_service(service: Object, targets: _Targets) -> Finding:
    selector = {"matchLabels": service["spec"]["selector"]}
    if not next(targets.specs.select(selector), None):
        result = _judge_no_match(service, selector, targets)
        ports = service["spec"].get("ports") or []
        if result.is_failed and ports and all(map(is_metrics_port, ports)):
            return replace(result, seen=f"{result.seen}; it is only for metrics", suggestion=True)
        return result

    running = [workload for workload in targets.workloads.select(selector) if workload.replicas]
    pod_specs = (spec for _, spec in targets.specs.select(selector))
    too_wide = _find_too_wide_selector(service, running)
    return _judge_named_ports(service, pod_specs) if too_wide is None else too_wide


def _judge_budget(budget: Object, targets: _Targets) -> Finding:
    selector = (budget.get("spec") or {}).get("selector")
    if next(targets.specs.select(selector), None):
        return Finding.passed(budget, f"selects {text(selector)}")

    result = _judge_no_match(budget, selector, targets)
    similar = targets.similar_workloads(budget["metadata"]["name"], required_labels(selector))
    if not result.is_failed or any(map(targets.needs_budget, similar)):
        return result

    # Charts create a budget for a component that is turned off. With a second budget, every eviction would fail.
    return replace(
        result,
        seen=f"{result.seen}; no similar workload with several replicas lacks a budget",
        remedy="delete it, unless it is for pods that will run later. Do not make it select pods that already have a "
        "budget: every eviction of those would fail",
        suggestion=True,
    )


def _judge_no_match(obj: Object, selector: Object | None, targets: _Targets) -> Finding:
    """Judges a Service or budget whose selector matches no pod.

    ``selector`` is that of the object as a LabelSelector, which the selector of a Service is
    not.
    """
    labels = required_labels(selector)
    reason = targets.expected_empty(obj, labels)
    if reason:
        return Finding.not_applicable(obj, reason)

    written = (obj.get("spec") or {}).get("selector")
    field = "spec.selector.matchLabels" if "matchLabels" in (written or {}) else "spec.selector"
    failure = _report_no_match(obj, text(written), targets.nearest(labels), field, labels)
    return targets.unread.doubt(failure, *WORKLOADS)


def _report_no_match(
    obj: Object, selector: str, near: str, field: str, labels: Mapping[str, str]
) -> Finding:
    remedy = f"make {field} equal to the labels in spec.template.metadata.labels of the workload it is meant for"
    if near:
        remedy = f"{remedy}; the closest match is {near}"

    role = next((f"{key}={value}" for key, value in labels.items() if "role" in key.lower()), "")
    if role:
        advice = f"if {role} is set at run time, find out why no pod has that role, and keep the selector"
        remedy = f"{advice}; else {remedy}"
    else:
        remedy = remedies.for_object(obj, remedy)

    observation = f"{selector} matches no pod of the namespace"
    if near:
        observation = f"{observation}; the closest match is {near}"
    rule = "a selector matches at least one pod"
    return Finding.failed(
        obj, observation, rule=rule, remedy=remedy, field=field, code="selects-no-pod"
    )


@lru_cache(maxsize=1024)
def _likeness(actual: str, expected: str) -> float:
    """Returns how similar two label values are, from 0 for a missing label to 1 for equal values."""
    if not actual or actual == expected:
        return float(bool(actual))
    return SequenceMatcher(None, actual, expected).ratio()


def _find_too_wide_selector(service: Object, workloads: list[Workload]) -> Finding | None:
    """Finds a selected workload that declares other ports, but not the numeric target port that another one declares.

    Every selected pod is an endpoint for a number, but not for a name. Pods that declare no port may listen on any,
    and the clients of a headless Service choose among its pods.
    """
    spec = service["spec"]
    if len(workloads) < 2 or is_headless(service):
        return None

    declared = [(workload, declared_numbers(long_running(workload.pod))) for workload in workloads]
    for port in spec.get("ports") or []:
        target = target_of(port)
        servers = [workload for workload, ports in declared if target in ports]
        others = [workload for workload, ports in declared if ports and target not in ports]
        if not (servers and others):
            continue

        other = others[0]
        return Finding.failed(
            service,
            f"{servers[0]} declares port {target}, but {other} does not, and also gets a share of the connections",
            rule="each workload that a Service selects has its target ports",
            remedy=f"if {other} listens on port {target}, declare it; otherwise add to spec.selector a label "
            "that all the pods with this port have, and its pods lack",
            field="spec.ports",
            code=f"unknown-target-port:{target}",
        )
    return None


def _judge_named_ports(service: Object, pod_specs: Iterator[Mapping[str, Any]]) -> Finding:
    """Judges whether each named targetPort is declared by at least one of the selected pods."""
    spec = service["spec"]
    unknown = [
        p["targetPort"] for p in spec.get("ports") or [] if isinstance(p.get("targetPort"), str)
    ]
    while unknown and (pod := next(pod_specs, None)) is not None:
        # A name with another protocol has a finding of its own, in `service_endpoints`.
        names = numbers_by_name(long_running(pod))
        unknown = [name for name in unknown if name not in names]

    if not unknown:
        return Finding.passed(
            service, f"selects {text(spec['selector'])}", rule=_NAMED_PORTS, field="spec.ports"
        )

    observation = (
        f"targetPort {', '.join(unknown)} is not the name of any container port of its pods"
    )
    remedy = "make spec.ports[].targetPort equal to the name of a port in spec.template.spec.containers[].ports"
    reason = _why_unused(spec, unknown)
    if reason:
        observation = f"{observation}; {reason}"
        remedy = f"remove the port from the Service if nothing uses it; otherwise {remedy}"

    return Finding.failed(
        service,
        observation,
        rule=_NAMED_PORTS,
        remedy=remedy,
        field="spec.ports",
        code=code_of("unknown-target-port", unknown),
        suggestion=bool(reason),
    )


def _why_unused(spec: Object, unknown: list[str]) -> str:
    """Returns why no client depends on the ports of a Service that have these target ports; empty if one may."""
    broken = [port for port in spec["ports"] if port.get("targetPort") in unknown]
    if all(map(is_metrics_port, broken)):
        return "only metrics are missing"

    has_working_port = len(broken) < len(spec["ports"])
    if spec.get("clusterIP") == "None" and has_working_port:
        return "the Service is headless, so its clients connect to the pods without it"
    return ""
