"""Checks the rules, monitors and servers of the Prometheus Operator. Read-only."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.conditions import conditions_of, is_condition_outdated
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.extension import Cause, Problem, Scope, check, condition, resource_check
from pytest_k8sha.lint.engine.finding import severity_of
from pytest_k8sha.lint.for_systems.network_addons import ClusterScope
from pytest_k8sha.models.workloads.results import require
from pytest_k8sha.systems.prometheus import GROUP
from pytest_k8sha.systems.prometheus.mistakes import NOT_ANALYZED, UNUSED

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Finding, Judge, Object

CONTROLS = ["SOC2:CC7.2", "ISO-27001:A.8.16", "NIST-800-53r5:SI-4", "DORA:10"]

_NO_VOLUME = "{object} {has|have} no persistent volume: each pod loses its data when it is replaced"
_STATEFUL_SET_PREFIXES = {"Prometheus": "prometheus", "ThanosRuler": "thanos-ruler"}
_SELECTED_KINDS = ("PrometheusRule", "ServiceMonitor", "PodMonitor")
_SERVER_KINDS = ("Prometheus", "PrometheusAgent", "ThanosRuler")
_KINDS = (*_SELECTED_KINDS, *_SERVER_KINDS, "Namespace", "Service", "Pod")
"""The kinds that the lint rules may list on a cluster."""


def _in_namespaces(scope: Scope, namespaces: list[str], *kinds: str) -> list[Object]:
    """Returns the objects of these kinds in the namespaces, or in all. The check is not evaluated if there are
    none."""
    objects = [obj for kind in kinds for obj in scope.objects(GROUP, kind)]
    objects = [
        obj for obj in objects if not namespaces or obj["metadata"]["namespace"] in namespaces
    ]
    require(
        objects, " or ".join(kinds) + (f" in {', '.join(sorted(namespaces))}" if namespaces else "")
    )
    return objects


def _problems(mistakes: Iterable[Finding], field: str = "") -> list[Problem]:
    """Returns the errors, and the warnings that are certain when all objects of the cluster are known."""
    problems = []
    for mistake in mistakes:
        certain_severity = "warning" if mistake.rule == UNUSED.id else "error"
        if severity_of(mistake) == certain_severity or mistake.code == "histogram-without-le":
            problems.append(Problem(mistake.seen, mistake.code, field, remedy=mistake.remedy))
    return problems


def _report(judge: Judge, obj: Object, problems: list[Problem], passed_message: str) -> None:
    for problem in problems:
        judge.failed(
            obj, seen=str(problem), remedy=problem.remedy, code=problem.code, field=problem.field
        )
    if not problems:
        judge.passed(obj, passed_message)


@check(
    "AVL-PRM-001",
    "Every PrometheusRule is valid, and each of its expressions can return a series",
    severity="high",
    impact="observe",
    why="The operator drops an object with one invalid rule, and an alert that can never fire looks healthy.",
    remedy="Correct the rule as the finding describes; k8sha lint finds the same mistakes in the manifest.",
    controls=CONTROLS,
    requires=[f"kind:prometheusrules.{GROUP}"],
    causes=[
        Cause(
            "prometheus-rule-cannot-fire",
            "broken",
            "{object} {has|have} rules that are invalid or can never fire",
        )
    ],
)
def check_rules(cluster: ConnectedCluster, namespaces: list[str], judge: Judge) -> None:
    """The check reports the errors that the linter's Prometheus rules find in PrometheusRules, and
    a histogram quantile without the label `le`. An expression that the linter cannot analyze is
    listed as skipped.
    """
    from pytest_k8sha.systems.prometheus import operator_rules  # loads the PromQL parser

    scope = ClusterScope(cluster, _KINDS)
    for obj in _in_namespaces(scope, namespaces, "PrometheusRule"):
        mistakes = list(operator_rules.rule_mistakes(obj, scope))
        _report(judge, obj, _problems(mistakes, "spec.groups"), "no rule has an error")
        for mistake in mistakes:
            if mistake.rule == NOT_ANALYZED.id:
                judge.skipped(obj, mistake.seen)


@check(
    "AVL-PRM-002",
    "A server selects every rule and monitor, and every monitor has a target",
    severity="medium",
    impact="observe",
    why="The API server accepts a rule or monitor that nothing loads, and no error shows that its alerts are missing.",
    remedy="Make the labels, selectors and port names agree.",
    controls=CONTROLS,
    requires=[f"kind:prometheuses.{GROUP}"],
    causes=[
        Cause(
            "prometheus-object-unused", "hygiene", "{object} {has|have} no effect on any Prometheus"
        )
    ],
)
def check_loaded(cluster: ConnectedCluster, namespaces: list[str], judge: Judge) -> None:
    """The check fails if no server selects a rule or monitor, or a monitor has no target or names
    the wrong port.

    A PodMonitor that selects no pod is skipped, because its workload may be scaled to zero. So is
    an object on a cluster without a Prometheus object, because another program may read it.
    """
    from pytest_k8sha.systems.prometheus import operator_rules

    scope = ClusterScope(cluster, _KINDS)
    for obj in _in_namespaces(scope, namespaces, *_SELECTED_KINDS):
        if not operator_rules.servers_for(obj, scope):
            judge.skipped(obj, "the cluster has no Prometheus object; another program may read it")
            continue

        problems = _problems(operator_rules.selection(obj, scope), "metadata.labels")
        if obj["kind"] != "PrometheusRule":
            problems += _problems(operator_rules.monitor_mistakes(obj, scope), "spec")
            if operator_rules.target_ports(obj, scope) is None:
                if obj["kind"] == "PodMonitor" and not problems:
                    judge.skipped(obj, "it selects no pod; its workload may be scaled to zero")
                    continue
                remedy = "make spec.selector and spec.namespaceSelector match the target, or delete the monitor"
                problems.append(
                    Problem("it selects no target", "no-target", "spec.selector", remedy=remedy)
                )
        _report(judge, obj, problems, "a server selects it")


@resource_check(
    "AVL-PRM-003",
    "Every Prometheus has two replicas, and keeps its data on a persistent volume",
    api_version=f"{GROUP}/v1",
    kind="Prometheus",
    severity="medium",
    why="No alert fires while the only replica is down, and a new pod without a volume has no history.",
    remedy="Set spec.replicas to 2, and add spec.storage.volumeClaimTemplate.",
    controls=CONTROLS,
    causes=[
        Cause(
            "prometheus-not-redundant", "loss", "{object} {does|do} not survive the loss of a pod"
        )
    ],
)
def check_redundancy(prometheus: Object) -> Iterator[Problem]:
    """The check fails if a Prometheus has one replica, or loses its data with its pod: it has no
    volume, no remote write and no Thanos sidecar with object storage.
    """
    spec = prometheus.get("spec") or {}
    if spec.get("replicas", 1) == 1:
        remedy = "set spec.replicas to 2; the readers of its series must then drop the label prometheus_replica"
        yield Problem("it has one replica", "one-replica", "spec.replicas", remedy=remedy)

    storage = spec.get("storage") or {}
    is_persistent = (
        "volumeClaimTemplate" in storage and not {"emptyDir", "ephemeral"} & storage.keys()
    )
    thanos = spec.get("thanos") or {}
    uploads = thanos.get("objectStorageConfig") or thanos.get("objectStorageConfigFile")
    if not is_persistent and not spec.get("remoteWrite") and not uploads:
        remedy = (
            "add spec.storage.volumeClaimTemplate; the pods restart and lose their current data"
        )
        yield Problem(
            "its data is lost with its pod",
            "no-volume",
            "spec.storage",
            remedy=remedy,
            title=_NO_VOLUME,
        )


@check(
    "AVL-PRM-004",
    "Every Prometheus and ThanosRuler is available, runs its current spec, and has an Alertmanager for its alerts",
    severity="high",
    impact="observe",
    why="A monitoring system that is down, or that sends its alerts nowhere, looks like a healthy cluster.",
    remedy="See the conditions of the object, and the log of the operator.",
    controls=CONTROLS,
    requires=[f"kind:prometheuses.{GROUP}"],
    causes=[
        Cause("prometheus-cannot-alert", "broken", "{object} cannot be relied on to send alerts")
    ],
    reads=["statefulsets.apps"],
)
def check_servers(cluster: ConnectedCluster, namespaces: list[str], judge: Judge) -> None:
    """The check fails if a Prometheus or ThanosRuler is not available or not reconciled, or has
    alerts but no Alertmanager.

    A server that is scaled to zero is skipped. One that is paused, and has no other problem, is
    inconclusive. Older operators write no conditions; the server's StatefulSets must then be ready.
    """
    from pytest_k8sha.systems.prometheus import operator_rules

    scope = ClusterScope(cluster, _KINDS)
    for server in _in_namespaces(scope, namespaces, "Prometheus", "ThanosRuler"):
        if (server.get("spec") or {}).get("replicas") == 0:
            judge.skipped(server, "it is scaled to zero")
            continue

        problems = [
            *_availability_problems(cluster, server),
            *_problems(operator_rules.server_mistakes(server, scope)),
        ]
        if not problems and (server.get("spec") or {}).get("paused"):
            judge.inconclusive(
                server, "it is paused, so the operator applies no change to its spec or its rules"
            )
            continue
        _report(judge, server, problems, "it is available, and reports no failure")


def _availability_problems(cluster: ConnectedCluster, server: Object) -> Iterator[Problem]:
    # Older operators write no conditions. Without a StatefulSet either, no operator has seen the server.
    stateful_sets = [] if conditions_of(server) else _stateful_sets_of(cluster, server)
    if not stateful_sets:
        yield from status_problems(server)

    for stateful_set in stateful_sets:
        ready = value_at(stateful_set, "status.readyReplicas") or 0
        replicas = stateful_set["spec"].get("replicas", 1)
        if ready < replicas:
            message = f"StatefulSet {name_of(stateful_set)} has {ready} of {replicas} pods ready"
            yield Problem(message, "not-available", remedy="read the events and logs of its pods")


def _stateful_sets_of(cluster: ConnectedCluster, server: Object) -> list[Object]:
    name = f"{_STATEFUL_SET_PREFIXES[server['kind']]}-{name_of(server)}"
    candidates = cluster.snapshot.current("apps/v1", "StatefulSet", server["metadata"]["namespace"])
    return [obj for obj in candidates if name_of(obj).partition("-shard-")[0] == name]


def status_problems(server: Object) -> Iterator[Problem]:
    """Yields what the conditions of a Prometheus or a ThanosRuler report as wrong, or that they are missing."""
    for name in ("Available", "Reconciled"):
        state = condition(server, name)
        if not state:
            message = f"it has no condition {name}"
            yield Problem(
                message, "no-status", remedy="check that the operator runs and watches it"
            )
            return

        if state.get("status") != "True":
            reason = f" ({state['reason']})" if state.get("reason") else ""
            yield Problem(f"{name} is {state.get('status')}{reason}", f"not-{name.lower()}")
        elif name == "Reconciled" and is_condition_outdated(server, state):
            yield Problem("the operator has not applied its current spec", "not-reconciled")


@check(
    "AVL-PRM-005",
    "Every Alertmanager keeps its silences on a persistent volume",
    severity="medium",
    impact="observe",
    why="If all its pods are replaced at once, every silence ends, and notifications are sent again.",
    remedy="Add spec.storage.volumeClaimTemplate to the Alertmanager object; its pods restart.",
    controls=CONTROLS,
    requires=[f"kind:prometheuses.{GROUP}"],
    causes=[Cause("prometheus-not-redundant")],
    reads=["statefulsets.apps"],
    needs_cluster="the StatefulSets that the operator generates",
)
def check_silences(cluster: ConnectedCluster, namespaces: list[str], judge: Judge) -> None:
    """The check reads the StatefulSets that the Prometheus Operator generates for Alertmanagers."""
    alertmanagers = []
    for namespace in namespaces or [""]:
        for stateful_set in cluster.snapshot.current("apps/v1", "StatefulSet", namespace):
            labels = value_at(stateful_set, "spec.template.metadata.labels") or {}
            if name_of(stateful_set) == f"alertmanager-{labels.get('alertmanager')}":
                alertmanagers.append(stateful_set)
    require(alertmanagers, "Alertmanager")

    for stateful_set in alertmanagers:
        if value_at(stateful_set, "spec.volumeClaimTemplates"):
            judge.passed(stateful_set, "it has a persistent volume")
        else:
            seen = "its silences are lost if all its pods are replaced at once"
            judge.failed(stateful_set, seen, code="no-volume", title=_NO_VOLUME)


CHECKS = [check_rules, check_loaded, check_redundancy, check_servers, check_silences]
