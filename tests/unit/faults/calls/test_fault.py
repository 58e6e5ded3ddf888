"""The one-line form of a fault on calls."""

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.faults.calls.fault import CallFault, Dependency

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
