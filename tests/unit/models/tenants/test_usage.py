"""What tenants use and cost: the price file, the arithmetic, the thresholds, and the page made from the record."""

from __future__ import annotations

from fractions import Fraction
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.checks.tenancy.fair_share.quota_usage import check_usage
from pytest_k8sha.cli import schema
from pytest_k8sha.cli.production.tenants import written
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.tenants.resource_usage import prices, usage
from pytest_k8sha.models.tenants.resource_usage.usage import Thresholds
from pytest_k8sha.results import load, make
from pytest_k8sha.results.html import usage as drawn
from tests.unit.report_sample import START
from tests.unit.uncached import uncached

PRICES = prices.Prices.model_validate({"hours": 100, "prices": {"cpu": 0.05, "memory": 0.01}})


def _asking(**requests: str) -> dict[str, Any]:
    return {"resources": {"requests": requests}}


SIDECAR = {**_asking(cpu="500m"), "restartPolicy": "Always"}


def test_the_price_file_of_the_package_is_right() -> None:
    """It is read, and keeps the schema that users are given."""
    import jsonschema
    import yaml

    path = bundled("fixtures", "prices", "example.yaml")
    assert prices.read(path).prices.cpu > 0
    jsonschema.validate(yaml.safe_load(path.read_text()), schema.of("prices"))


def test_every_mistake_of_a_price_file_is_reported(tmp_path: Path) -> None:
    """With line and field, all at once."""
    path = tmp_path / "prices.yaml"
    path.write_text("currency: EUR\nhours: 0\nprices:\n  cpu: -1\n  memroy: 0.1\n")
    with pytest.raises(FileProblems) as caught:
        prices.read(path)
    reported = {(problem.line, problem.field) for problem in caught.value.problems}
    assert reported == {(2, "hours"), (4, "prices.cpu"), (5, "prices.memroy")}
    for text in ("", "a: [", "1\n---\n2\n"):
        path.write_text(text)
        with pytest.raises(FileProblems):
            prices.read(path)
    with pytest.raises(FileProblems):
        prices.read(tmp_path / "absent.yaml")


@pytest.mark.parametrize(
    ("spec", "cpu"),
    [
        ({"containers": [_asking(cpu="100m"), _asking(cpu="1")]}, "1100m"),
        ({"containers": [_asking(cpu="100m")], "initContainers": [_asking(cpu="2")]}, "2"),
        ({"containers": [_asking(cpu="1")], "initContainers": [SIDECAR]}, "1500m"),
        (
            {
                "containers": [_asking(cpu="1")],
                "initContainers": [SIDECAR, _asking(cpu="2")],
            },
            "2500m",
        ),
        ({"containers": [{}], "overhead": {"cpu": "250m"}}, "250m"),
        ({"containers": [{"resources": {"limits": {"cpu": "4"}}}]}, "4"),
    ],
)  # fmt: skip
def test_what_a_pod_requests(spec: dict[str, Any], cpu: str) -> None:
    """Init containers, sidecars and overhead count as the scheduler counts them."""
    assert pod_resources.requests(spec).get("cpu", 0) == usage.parse(cpu)


def test_a_bill_adds_up() -> None:
    """Two CPUs and four GiB for a hundred hours."""
    amount = {
        "cpu": Fraction(2),
        "memory": 4 * usage.GIB,
        "storage": Fraction(0),
        "load balancers": Fraction(1),
    }
    rows = {row["item"]: row for row in usage.bill("acme", amount, PRICES)}
    assert rows["cpu"]["cost"] == 10.0
    assert rows["memory"] == {
        "tenant": "acme", "item": "memory", "amount": 4.0, "unit": "GiB",
        "price": 0.01, "hours": 100.0, "cost": 4.0, "currency": "EUR",
    }  # fmt: skip
    assert rows["load balancers"]["cost"] == 0


@given(st.fractions(0, 10**6), st.fractions(0, 10**6))
def test_a_larger_request_costs_no_less(one: Fraction, other: Fraction) -> None:
    """Rounding turns no order around."""
    costs = [
        usage.bill("acme", {**dict.fromkeys(usage.ITEMS, Fraction(0)), "cpu": cpu}, PRICES)[0][
            "cost"
        ]
        for cpu in sorted((one, other))
    ]
    assert costs[0] <= costs[1]


def test_thresholds() -> None:
    """Each begins with its own value."""
    limits = usage.Thresholds(Fraction(1, 2), Fraction(3, 4))
    states = [limits.state(Fraction(n, 100)) for n in (49, 50, 74, 75, 130)]
    assert states == ["ok", "warning", "warning", "full", "full"]


def test_an_uncounted_resource_is_not_unused() -> None:
    """The quota controller does not run, or does not know the resource: the status has no figure, and 0 % is none."""
    quotas = [
        {
            "metadata": {"name": "all"},
            "spec": {"hard": {"pods": "10", "secrets": "5"}},
            "status": status,
        }
        for status in ({"used": {"pods": "3"}}, {})
    ]
    cluster: Any = SimpleNamespace(resource=lambda *_: SimpleNamespace(list=lambda _: quotas))
    judge = Judge()
    judge_usage(judge, uncached(cluster), [SimpleNamespace(name="acme", namespaces=["acme"])])  # type: ignore[list-item]
    assert [str(f.verdict) for f in judge.findings] == ["passed", *["inconclusive"] * 3]
    assert [row["state"] for row in judge.tables[usage.QUOTAS]] == [
        "ok",
        "unknown",
        "unknown",
        "unknown",
    ]


def judge_usage(judge: Judge, cluster, tenants) -> None:
    check_usage(cluster, tenants, judge, SimpleNamespace(thresholds=Thresholds(), prices=None))


def test_usage_without_quotas_is_not_evaluated() -> None:
    cluster: Any = SimpleNamespace(resource=lambda *_: SimpleNamespace(list=lambda _: []))
    judge_usage(
        judge := Judge(), uncached(cluster), [SimpleNamespace(name="acme", namespaces=["acme"])]
    )  # type: ignore[list-item]
    assert str(judge.conclude()[0]) == "not evaluated"


def test_a_quota_for_a_kind_that_is_not_installed_leaves_nothing_open() -> None:
    """Platforms give every cluster the same quotas. Certificates are not counted where cert-manager is not
    installed."""
    hard = {"pods": "10", "count/certificates.cert-manager.io": "5", "count/secrets": "5"}
    quota = {"metadata": {"name": "all"}, "spec": {"hard": hard}, "status": {"used": {"pods": "3"}}}
    kinds, discovery = [SimpleNamespace(qualified="secrets")], SimpleNamespace(unavailable={})
    cluster: Any = SimpleNamespace(
        resource=lambda *_: SimpleNamespace(list=lambda _: [quota]),
        kinds=kinds,
        client=SimpleNamespace(discovery=discovery),
    )
    judge_usage(
        judge := Judge(), uncached(cluster), [SimpleNamespace(name="acme", namespaces=["acme"])]
    )  # type: ignore[list-item]
    assert [str(f.verdict) for f in judge.findings] == ["not evaluated", "inconclusive", "passed"]
    discovery.unavailable["cert-manager.io/v1"] = "no endpoints"
    judge_usage(judge := Judge(), cluster, [SimpleNamespace(name="acme", namespaces=["acme"])])  # type: ignore[list-item]
    assert str(judge.findings[0].verdict) == "inconclusive"


def test_the_page_shows_what_the_record_holds(tmp_path: Path) -> None:
    """Bars and sums come from the tables of the record; hostile text stays text, and no script is needed."""
    from pytest_k8sha.core.safety.hash_chain import Record

    use = usage.Use("acme", "acme", "compute", "pods", Fraction(17), Fraction(20))
    amount = {**dict.fromkeys(usage.ITEMS, Fraction(0)), "cpu": Fraction(2)}
    evil = {
        **usage.bill("acme", amount, PRICES)[0],
        "tenant": "<script>alert(1)</script>",
        "cost": 99.5,
    }
    data = {
        "check": "TEN-QUO-005", "title": "No quota is nearly full", "suite": "tenancy", "severity": "medium",
        "impact": "observe", "controls": [], "why": "", "remedy": "", "cluster": "east", "nodeid": "t",
        "verdict": "passed", "reason": "", "duration": 0.1,
        "started": START.format(minute=1, second=1), "findings": [], "subjects": {},
        "measures": {},
        "tables": {
            usage.QUOTAS: [use.row(usage.Thresholds())],
            usage.COSTS: [*usage.bill("acme", amount, PRICES), evil],
        },
    }  # fmt: skip
    with Record(tmp_path / "record.jsonl") as record:
        record.append("run.start", {"run": "r1", "clusters": ["east"]})
        record.append("result", data)
    page = make([tmp_path / "record.jsonl"], tmp_path).read_text()
    assert (drawn.QUOTAS, drawn.COSTS) == (usage.QUOTAS, usage.COSTS)
    for text in (
        'id="usage"',
        "17 of 20, 85 %",
        "warning",
        'width="850"',
        "10.00",
        "99.50",
        "cpu: 2 CPU * 0.05 * 100 h = 10.00",
    ):
        assert text in page, text
    assert "<script>alert" not in page
    (one,) = drawn.usages(load([tmp_path / "record.jsonl"]).results)
    assert [(account.total, account.width) for account in one.accounts] == [
        (99.5, 1000),
        (10.0, 101),
    ]


def test_comma_separated_values() -> None:
    """One line of names, one a row."""
    assert written([{"tenant": "a,b", "cost": 1.5}]) == 'tenant,cost\n"a,b",1.5\n'
    assert written([]) == ""
