"""Registers Prometheus for the monitoring plan and for steady states."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.capabilities import lacks_system
from pytest_k8sha.core.errors import FileProblem
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.yaml_io.documents import parse_file
from pytest_k8sha.experiments.probes.metric_sources import DeclaredRule
from pytest_k8sha.extension import FileProblems, MetricSource, ObjectRef
from pytest_k8sha.systems.prometheus import GROUP, promql
from pytest_k8sha.systems.prometheus.client import Client
from pytest_k8sha.systems.prometheus.fields import mappings
from pytest_k8sha.systems.prometheus.series import MIRRORED

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster


def _query_problem(query: str) -> str:
    try:
        root = promql.unwrap(promql.parse(query))
    except promql.InvalidExpression as error:
        return f"it is not valid PromQL: {error}"
    except promql.UnsupportedExpression as reason:
        return f"its series cannot be checked for stale data, because {reason}; simplify it, or use a recording rule"

    if not promql.current_selectors(root):
        return "it reads no current series, so it cannot show the state of a service"
    if not promql.is_instant(root):
        return "it returns a range; apply a function such as rate() or avg_over_time()"

    modifier = getattr(root, "modifier", None)
    if str(getattr(root, "op", "")) in MIRRORED and not (modifier and modifier.return_bool):
        return "a comparison drops the series that fail it; move the comparison to `expect`"
    return ""


def _selector_problem(text: str) -> str:
    try:
        is_selector = promql.is_selector(text)
    except (promql.InvalidExpression, promql.UnsupportedExpression) as error:
        return f"it is not a series selector: {error}"

    if is_selector:
        return ""
    return 'it is not a series selector, such as up{job="kubelet"}'


def _declared(source: str, document: Any) -> list[DeclaredRule]:
    return [
        DeclaredRule(source, str(group.get("name")), str(rule.get("alert") or rule.get("record")))
        for _, group in mappings(document, "groups")
        for _, rule in mappings(group, "rules")
    ]


def _rules_in_file(path: Path) -> list[DeclaredRule]:
    problems: list[FileProblem] = []
    # Only names are read. A rule file is not a manifest, so `name: y` is a string in it.
    parsed = parse_file(path, problems, scalars="text")
    documents = [document for document, _ in parsed if isinstance(document, dict)]
    source = Subject(ObjectRef.for_name(f"file {path.name}"))
    rules = [
        rule for document in documents for rule in _declared(source, document.get("spec", document))
    ]
    if problems or not rules:
        raise FileProblems(
            problems
            or [FileProblem(str(path), 0, "", "has neither rule groups nor a PrometheusRule")]
        )
    return rules


def _rules_on_cluster(cluster: ConnectedCluster) -> list[DeclaredRule]:
    if lacks_system(cluster.capabilities, [GROUP]):
        return []
    objects = cluster.resource(f"{GROUP}/v1", "PrometheusRule").list()
    return [rule for obj in objects for rule in _declared(Subject(obj), obj.get("spec"))]


PROMETHEUS = MetricSource(
    "prometheus", Client, _query_problem, _selector_problem, _rules_in_file, _rules_on_cluster
)

METRIC_SOURCES = [PROMETHEUS]
