"""A fault on calls: its one-line form, its form in an experiment, and its effect."""

import pytest
from pydantic import ValidationError

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.calls.engine import effect
from pytest_k8sha.experiments.calls.fault import Call, CallFault, Dependency
from pytest_k8sha.experiments.faults.spec import Spec

EDGE = Dependency("web", "api")


@pytest.mark.parametrize(
    "operation", ["", "POST /orders/*/ship", "GET /", "/hang", "POST", "shop.v1.Cart/Add", "add"]
)
def test_a_fault_is_parsed_from_its_own_line(operation):
    actions = [("hang", ""), ("delay", "2s"), ("drop-response", ""), ("drop-response", "hang")]
    for action, value in actions:
        for nth, onwards in [(0, False), (2, False), (2, True)]:
            fault = CallFault(EDGE, action, value, operation, nth, onwards)
            assert CallFault.parse(str(fault)) == fault


def test_placeholders_query_strings_and_spaces_are_normalized():
    fault = CallFault.parse(" web->api  GET /orders/{id}?page=2  from call 3 status 503 ")
    assert str(fault) == "web -> api GET /orders/* from call 3 status 503"


@pytest.mark.parametrize(
    "rest",
    [
        "call 0 hang",
        "call -1 hang",
        "call hang",
        "from 2 hang",
        "call 2 /ship hang",
        "post /ship hang",
        "/orders/a* hang",
        "refuse hang",
        "drop-response 2s",
        "POST /ship",
    ],
)
def test_an_invalid_line_is_rejected(rest):
    with pytest.raises(UsageError):
        CallFault.parse(f"web -> api {rest}")


def experiment(action, **fields):
    calls = {"namespace": "shop", "from": "web", "to": "api", **fields}
    return Spec.model_validate({"action": action, "calls": calls})


@pytest.mark.parametrize(
    ("fields", "rest"),
    [
        ({}, "drop-response"),
        ({"operation": "POST /orders/{id}", "call": 2}, "POST /orders/* call 2 drop-response"),
        ({"fromCall": 3, "hang": True}, "from call 3 drop-response hang"),
    ],
)
def test_an_experiment_describes_the_same_fault_as_a_line(fields, rest):
    assert experiment("drop-response", **fields).call_fault == CallFault.parse(f"{EDGE} {rest}")


@pytest.mark.parametrize(
    "fields",
    [{"call": 0}, {"call": True}, {"call": 1, "fromCall": 2}, {"hang": True}, {"operation": "a b"}],
)
def test_an_invalid_experiment_is_rejected(fields):
    with pytest.raises(ValidationError):
        experiment("refuse", **fields)


def test_a_fault_without_an_effect_lists_the_operations_of_its_own_target():
    quote = Call(EDGE, "http", 0, 1, "answered", operation="GET /quote")
    charge = Call(Dependency("web", "bank"), "http", 0, 1, "answered", operation="POST /charge")
    fault = CallFault.parse("deployment/web -> api.shop:80 /ship refuse")

    observation = effect(fault, [quote, quote, charge])

    assert not observation.holds
    assert "GET /quote (calls: 2)" in observation.seen
    assert "/charge" not in observation.seen


def test_a_fault_without_an_effect_counts_tls_by_connections():
    calls = [Call(EDGE, "tls", 0, 1, "answered", connection=number) for number in (1, 1, 2)]
    observation = effect(CallFault(EDGE, "refuse", nth=3), calls)
    assert "TLS (connections: 2)" in observation.seen
