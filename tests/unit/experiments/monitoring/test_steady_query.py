"""A query is a steady state only with complete, fresh and finite values."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from pydantic import ValidationError

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills import files
from pytest_k8sha.drills.runner import Runner
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.experiments.faults.experiment import NotRecovered
from pytest_k8sha.experiments.faults.spec import experiment_spec
from pytest_k8sha.experiments.probes.steady_query import SteadyQuery
from tests.beside import served
from tests.drill_files import drill_file
from tests.unit.experiments.faults.test_experiment import RecordingEngine, make_experiment


@dataclass
class Metrics:
    """Answers the user's query with ``values``, and the query for the age of its data with ``ages``."""

    url: str = ""
    values: list[str] = field(default_factory=lambda: ["1"])
    ages: list[str] = field(default_factory=lambda: ["0"])
    body: dict[str, Any] = field(default_factory=dict)
    status: int = 200
    requests: list[Request] = field(default_factory=list)

    def __call__(self, request: Request) -> Response:
        self.requests.append(request)
        values = self.ages if "timestamp(" in request.query["query"] else self.values
        result = [
            {"metric": {"pod": str(number)}, "value": [0, value]}
            for number, value in enumerate(values)
        ]
        body = {"status": "success", "data": {"resultType": "vector", "result": result}}
        return Response(self.status, body | self.body)

    def query(self, **fields: Any) -> dict[str, Any]:
        return {"url": self.url, "query": "min by (pod) (up)", "expect": ">= 1", **fields}


@pytest.fixture
def metrics() -> Iterator[Metrics]:
    handler = Metrics()
    with served(Server("127.0.0.1:0", handler)) as server:
        handler.url = f"http://127.0.0.1:{server.server_port}"
        yield handler


@pytest.mark.parametrize(
    ("change", "holds", "text"),
    [
        ({}, True, "is 1 for pod=0"),
        ({"body": {"warnings": ["PromQL info: metric might not be a counter"]}}, True, "is 1"),
        ({"values": ["1", "0"]}, False, "is 0 for pod=1, not >= 1"),
        ({"values": []}, None, "returns 0 series"),
        ({"values": ["1", "NaN"]}, None, "is nan"),
        ({"values": ["+Inf"]}, None, "is inf"),
        ({"ages": ["121"]}, None, "stale data"),
        ({"ages": []}, None, "no series that has a current sample"),
        (
            {"body": {"warnings": ["a store did not answer"]}},
            None,
            "may be incomplete: a store did not answer",
        ),
        (
            {"status": 422, "body": {"status": "error", "error": "duplicate series"}},
            None,
            "422: duplicate series",
        ),
        ({"body": {"data": "a login page"}}, None, "not that of the Prometheus API"),
    ],
)
def test_what_a_response_proves(
    metrics: Metrics, change: dict[str, Any], holds: bool | None, text: str
) -> None:
    vars(metrics).update(change)
    result, state = SteadyQuery(**metrics.query()).observe()
    assert (result, text in state) == (holds, True), state


def test_a_missing_series_and_a_sample_from_before_the_fault_prove_nothing(
    metrics: Metrics,
) -> None:
    metrics.ages = ["30"]
    query = SteadyQuery(**metrics.query())
    assert [query.observe(clock.now() - seconds)[0] for seconds in (5, 60)] == [None, True]
    assert SteadyQuery(**metrics.query(series=2)).observe()[0] is None


def test_thanos_is_asked_for_a_complete_result_with_the_token(
    metrics: Metrics, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("METRICS_TOKEN", "secret\n")
    query = SteadyQuery(
        **metrics.query(system="thanos", token="env:METRICS_TOKEN", query='up{a="\\"}"}')
    )
    assert query.observe()[0] is True
    sent = {
        (request.query["partial_response"], request.headers["Authorization"])
        for request in metrics.requests
    }
    assert sent == {("false", "Bearer secret")}
    assert 'timestamp({__name__="up",a="\\"}"})' in metrics.requests[1].query["query"]


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"query": "(up == 1)"}, "move the comparison to `expect`"),
        ({"query": "vector(1)"}, "reads no current series"),
        ({"query": "up offset 1h"}, "reads no current series"),
        ({"query": "up[5m]"}, "returns a range"),
        ({"query": "sum(up"}, "not valid PromQL"),
        ({"expect": "1"}, "and a number"),
        ({"expect": "!= nan"}, "and a number"),
    ],
)
def test_a_query_that_cannot_fail_is_rejected(fields: dict[str, str], message: str) -> None:
    with pytest.raises(ValidationError, match=message):
        SteadyQuery(**Metrics("http://127.0.0.1:9").query(**fields))


def test_an_experiment_needs_the_query_before_and_after_the_fault(
    metrics: Metrics, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("pytest_k8sha.experiments.faults.experiment.SETTLE", 0.3)
    engine = RecordingEngine()
    live = make_experiment(engine)
    spec = {
        "members": {"component": "etcd"},
        "recoverWithin": "300ms",
        "steadyState": [metrics.query()],
    }
    live.spec = experiment_spec("stop", "stop", **spec)
    metrics.values = ["0"]
    with pytest.raises(Inconclusive, match="not >= 1"):
        live.run()
    assert engine.calls == []
    # fresh enough at first, but older than the recovery.
    metrics.values, metrics.ages = ["1"], ["100"]
    with pytest.raises(NotRecovered, match="stale data"):
        live.run()
    metrics.ages = ["0"]
    assert live.run().phase("steady after").ok


@pytest.mark.parametrize(
    ("values", "verdict"),
    [(["1"], Verdict.PASSED), (["0"], Verdict.FAILED), ([], Verdict.INCONCLUSIVE)],
)
def test_a_drill_step_waits_for_a_query(
    metrics: Metrics,
    values: list[str],
    verdict: Verdict,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("K8SHA_STATE", str(tmp_path / "state"))
    monkeypatch.delenv("K8SHA_NOTIFY", raising=False)
    metrics.values = values
    path = drill_file(
        tmp_path, f"steps: [{{name: Healthy, timeout: 200ms, query: {metrics.query()}}}]"
    )
    assert Runner(files.load(path), tmp_path, print).run().verdict is verdict
