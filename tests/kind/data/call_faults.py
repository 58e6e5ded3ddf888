"""A user's tests of faults on the calls of examples/bookstore. tests/kind/calls/test_calls.py runs them."""

import time
from pathlib import Path
from urllib.request import urlopen

import pytest

from pytest_k8sha import Inconclusive
from pytest_k8sha.extension import UsageError, eventually

pytestmark = pytest.mark.k8sha_impact("disrupt")

CLIENT = """
import socket, sys, urllib.request
try:
    if "://" in sys.argv[1]:
        print(urllib.request.urlopen(sys.argv[1], timeout=1.5).status)
    else:
        print(socket.create_connection(sys.argv[1].split(":"), timeout=1.5) and "connected")
except OSError as error:
    print(getattr(error, "code", None) or type(error.args[0] if hasattr(error, "reason") else error).__name__)
"""


@pytest.fixture(scope="module")
def store(cluster):
    cluster.apply("k8s.yaml")
    for name in ("frontend", "catalog", "prices", "stock", "recommendations", "bestsellers"):
        cluster.wait(f"deployment/{name}")
    return cluster.namespace


@pytest.fixture
def call(cluster, store):
    def send(caller, target):
        return cluster.execute(
            f"deployment/{caller}", ["python3", "-c", CLIENT, target], store
        ).stdout.strip()

    return send


@pytest.fixture
def page(cluster, store):
    with cluster.forward("service/frontend", namespace=store) as url:
        eventually(lambda: "7 in stock" in urlopen(url, timeout=10).read().decode())  # noqa: S310
        yield lambda: urlopen(url, timeout=10).read().decode()  # noqa: S310


def test_each_fault_reaches_only_its_caller_and_its_target(cluster, call):
    effects = {
        "refuse": "ConnectionRefusedError",
        "hang": "TimeoutError",
        "delay 3s": "TimeoutError",
        "status 429": "429",
    }
    for action, effect in effects.items():
        with cluster.break_calls(f"catalog -> prices {action}"):
            assert call("catalog", "http://prices") == effect
            assert (
                call("frontend", "http://prices") == call("catalog", "http://bestsellers") == "200"
            )
        assert call("catalog", "http://prices") == "200"


@pytest.mark.parametrize(
    ("action", "copies", "seconds"),
    [("delay 500ms", 7, 0.5), ("hang", "some", 1), ("refuse", "some", 0)],
)
def test_a_connection_that_is_already_open_gets_the_fault(cluster, page, action, copies, seconds):
    """The catalog's timeout is 1 s. A closed connection would fail at once."""
    with cluster.break_calls(f"catalog -> stock:7000 {action}"):
        start = time.monotonic()
        assert f"{copies} in stock" in page()
        assert time.monotonic() - start >= seconds
    assert "7 in stock" in page()


def test_a_proxied_connection_outlives_the_fault(cluster, page):
    with cluster.break_calls("catalog -> stock refuse"):
        assert "some in stock" in page()
    with cluster.break_calls("catalog -> stock delay 100ms"):
        assert "7 in stock" in page()
    assert "7 in stock" in page()


def test_a_fault_on_an_operation_counts_from_1_in_each_block(cluster, call):
    for _ in range(2):
        with cluster.break_calls("catalog -> prices GET /books/{id} call 2 status 429"):
            paths = ("/books/1", "/", "/books/2?currency=EUR", "/books/3")
            statuses = [call("catalog", f"http://prices{path}") for path in paths]
        assert statuses == ["200", "200", "429", "200"]


@pytest.mark.parametrize(
    ("action", "error"),
    [
        ("refuse", "ConnectionResetError"),
        ("drop-response", "ConnectionResetError"),
        ("drop-response hang", "TimeoutError"),
    ],
)
def test_only_the_first_call_fails(cluster, call, action, error):
    with cluster.break_calls(f"catalog -> prices call 1 {action}"):
        assert call("catalog", "http://prices") == error
        assert call("catalog", "http://prices") == "200"


def test_a_pooled_connection_is_closed_so_that_its_reply_can_be_dropped(cluster, page):
    with cluster.break_calls("catalog -> stock drop-response"):
        # The first page may only notice the closed connection.
        assert "some in stock" in page()
        assert "some in stock" in page()
    assert "7 in stock" in page()


def test_a_fault_on_an_unknown_operation_lists_those_that_were_called(cluster, call):
    with (
        pytest.raises(Inconclusive, match=r"GET /books/\*"),
        cluster.break_calls("catalog -> prices:80 /ship refuse"),
    ):
        call("catalog", "http://prices/books/17")


def test_an_outside_address_is_observed_and_refused(cluster, call, page):
    node = cluster.resource("v1", "Node").list()[0]
    kubelet = f"{node['status']['addresses'][0]['address']}:10250"
    with cluster.observe_calls() as calls:
        page()
        assert call("prices", kubelet) == "connected"
    inside = {
        "frontend -> catalog",
        "frontend -> recommendations",
        "catalog -> prices",
        "catalog -> stock",
    }
    assert calls == {*inside, f"prices -> {kubelet}"}
    with cluster.break_calls(f"prices -> {kubelet} refuse"):
        assert call("prices", kubelet) == "ConnectionRefusedError"


def test_a_new_pod_of_the_caller_gets_the_fault(cluster, store, call):
    with cluster.break_calls("bestsellers -> prices status 500"):
        cluster.restart("deployment/bestsellers", store)
        eventually(lambda: call("bestsellers", "http://prices") == "500", timeout=20)


def test_a_fault_without_an_effect_is_inconclusive_and_a_wrong_name_is_rejected(cluster, page):
    for line in ("prices -> stock hang", "catalog -> stock status 503"):
        with pytest.raises(Inconclusive), cluster.break_calls(line):
            page()
    for line in ("katalog -> stock hang", "catalog -> stok hang", "catalog -> stock:1 hang"):
        with pytest.raises(UsageError), cluster.break_calls(line):
            pytest.fail("the block must not run")


def test_held_until_killed(cluster, store, call):
    with cluster.break_calls("catalog -> prices refuse", "frontend -> bestsellers hang"):
        assert call("catalog", "http://prices") == "ConnectionRefusedError"
        Path("held").write_text(store)
        time.sleep(600)
