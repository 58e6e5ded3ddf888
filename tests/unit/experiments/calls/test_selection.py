"""Which calls a fault selects, and how their operations are named."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.experiments.calls.agent.calls import Caller, Fault
from pytest_k8sha.experiments.calls.agent.operations import Request
from pytest_k8sha.experiments.calls.fault import CallFault, Dependency

API = ("127.0.0.1", 80)
IDS = [
    "42",
    "3f2b8c1e-7a4d-4e0b-9c55-0d1e2f3a4b5c",
    "deadbeef",
    "OLJCESPC7Z",
    "order-8f3a",
    "b1",
    "ann@example.test",
    "ann.lee",
    "ann%40example.test",
    "eyJhbGciOi.eyJzdWIi.c2ln",
    "sk_live_aBcDeFgH",
    "xkqzvbtwla",
    "$(id)",
    "a;b",
    "7.json",
    "müller",
]
WORDS = [
    "v1",
    "v2beta1",
    "oauth2",
    "s3",
    "orders",
    "healthcheck",
    "line-items",
    "getUserById",
    "orders:batchGet",
    ".well-known",
    "index.html",
    "_search",
    "shop.v1.CartService",
]


@pytest.mark.parametrize("segment", [*IDS, "ab-" * 20])
def test_an_id_and_the_query_string_are_not_reported(segment):
    request = Request("GET", f"/orders/{segment}/ship?token=secret")
    assert request.operation == "GET /orders/*/ship"


@pytest.mark.parametrize("segment", WORDS)
def test_a_word_is_reported(segment):
    assert Request("GET", f"/api/{segment}").operation == f"GET /api/{segment}"


@given(
    method=st.sampled_from(["GET", "CONNECT", "hang", "", "M-SEARCH"]),
    start=st.sampled_from(["/", "", "http://user:password@host/"]),
    segments=st.lists(st.sampled_from([*IDS, *WORDS, "", "*", "a.js\n"]) | st.text(max_size=4)),
    is_grpc=st.booleans(),
)
def test_each_reported_operation_makes_a_fault_for_its_request(method, start, segments, is_grpc):
    request = Request(method, start + "/".join(segments), is_grpc)
    line = str(CallFault(Dependency("web", "api"), "hang", operation=request.operation))

    assert CallFault.parse(line).operation == request.operation
    assert request.matches(request.operation)
    assert re.fullmatch(r"[A-Za-z0-9 /*._:-]*", request.operation)


def test_an_http_request_matches_by_method_and_whole_path():
    request = Request("POST", "/orders/7/ship?fast=1")
    matching = ["POST", "/orders/7/ship", "POST /orders/*/ship"]
    others = ["GET", "GET /orders/*/ship", "/orders/8/ship", "/orders/*", "/ship", "ship"]
    assert list(filter(request.matches, matching + others)) == matching


def test_a_grpc_call_matches_with_and_without_its_package_and_service():
    request = Request("POST", "/shop.v1.Cart/Add", is_grpc=True)
    matching = ["shop.v1.Cart/Add", "Cart/Add", "Add", "/shop.v1.Cart/Add", "Cart/*"]
    others = ["other.Cart/Add", "art/Add", "Cart", "Cart/Get"]
    assert list(filter(request.matches, matching + others)) == matching


def selected(caller, *paths):
    faults = [caller.select(API, Request("GET", path)) for path in paths]
    return [fault and fault.name for fault in faults]


def test_each_fault_counts_by_itself_and_the_most_specific_one_applies():
    later = Fault("later", "refuse", [API], nth=2, onwards=True)
    second = Fault("second", "refuse", [API], operation="/ship", nth=2)
    names = selected(Caller([later, second]), "/quote", "/ship", "/ship", "/ship")
    assert names == [None, "later", "second", "later"]


@pytest.mark.parametrize(("injection", "expected"), [(1, ["second", None]), (2, [None, "second"])])
def test_a_count_survives_new_addresses_but_not_a_new_injection(injection, expected):
    caller = Caller([Fault("second", "refuse", [API], nth=2, injection=1)])
    assert selected(caller, "/") == [None]

    addresses = [API, ("127.0.0.2", 80)]
    caller.set_faults([Fault("second", "refuse", addresses, nth=2, injection=injection)])
    assert selected(caller, "/", "/") == expected
