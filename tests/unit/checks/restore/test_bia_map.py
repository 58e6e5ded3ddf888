"""The impact analysis against the dependency map."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from pytest_k8sha.checks.restore import bia_map
from pytest_k8sha.clusters.dependencies.edges import Edge
from pytest_k8sha.clusters.dependencies.graph import DependencyMap
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.impact_analysis.bia import Bia

CALL = Edge("Deployment shop/web", "Service shop/cart", 80, "environment", "CART_URL")
MAP = DependencyMap(
    (CALL, Edge("Deployment shop/cart", "Service data/pg-rw", 5432, "environment", "DB_URL")),
    {
        "Service shop/cart": ["Deployment shop/cart"],
        "Service data/pg-rw": ["StatefulSet data/database"],
    },
)


def findings(
    calls: DependencyMap = MAP, database_rto: str = "4h", **shop: Any
) -> list[tuple[str, str]]:
    common = {"criticality": "high", "rpo": "1h"}
    services = [
        {"name": "shop", "rto": "15m", **common, **shop},
        {"name": "database", "rto": database_rto, **common},
    ]
    judge = Judge()
    bia_map.compare(judge, Bia.model_validate({"services": services}), calls)
    return [
        (f.subject, f.code or str(f.verdict))
        for f in judge.findings
        if f.verdict is not Verdict.NOT_EVALUATED
    ]


def test_an_omitted_dependency_and_its_longer_rto_are_found() -> None:
    assert findings(workloads=["shop/web", "shop/cart"]) == [
        ("shop -> database", "dependency-omitted"),
        ("shop -> database", "dependency-misses-objective:RTO"),
    ]
    assert findings(database_rto="5m", workloads=["shop/cart"]) == [
        ("shop -> database", "dependency-omitted")
    ]


def test_the_rto_is_compared_through_a_workload_that_the_file_lacks() -> None:
    result = findings(workloads=["shop/web"])
    assert ("shop -> Service shop/cart", "dependency-omitted") in result
    assert ("shop -> database", "dependency-misses-objective:RTO") in result


def test_a_listed_or_optional_dependency_and_a_service_without_workloads_give_no_finding() -> None:
    assert findings(workloads=["shop/web", "shop/cart"], dependencies=["database"]) == []
    optional = MAP.merged(DependencyMap((replace(CALL, source="observed", need="optional"),)))
    assert findings(optional, workloads=["shop/web"]) == []
    assert findings() == []


def test_a_gap_in_the_map_is_inconclusive() -> None:
    gap = DependencyMap(gaps={"ConfigMaps": "no permission to list them"})
    assert findings(gap, workloads=["shop/web"]) == [("the dependency map", "inconclusive")]
