"""A test that needs a connection which --k8sha-api-only refuses does not pass."""

import pytest

from tests.beside import served
from tests.json_server import JsonServer

TESTS = """
import os
from contextlib import suppress
from urllib.request import urlopen

def connect():
    urlopen(os.environ["SERVICE_URL"], timeout=10).close()

@check("TST-NET-001", "the service responds", severity="low", impact="observe")
def test_takes_an_error_for_an_outage(judge):
    try:
        connect()
    except OSError:
        judge.failed("service", "it is down")
    judge.passed("service")

@check("TST-NET-002", "the service reports no problem", severity="low", impact="observe")
def test_hides_every_error(judge):
    with suppress(Exception):
        connect()
    judge.passed("service")

@check("TST-NET-003", "needs no connection", severity="low", impact="observe")
def test_without_a_connection(judge):
    judge.passed("object")
"""


@pytest.fixture
def service(monkeypatch):
    with served(JsonServer()) as server:
        monkeypatch.setenv("SERVICE_URL", server.url)
        yield server


@pytest.mark.parametrize("workers", [0, 1])
def test_a_refused_connection_is_neither_a_pass_nor_an_outage(inner, service, workers):
    inner.write(TESTS)

    inner.run("--k8sha-api-only", workers=workers)

    assert inner.verdicts() == {
        "TST-NET-001": "not evaluated",
        "TST-NET-002": "not evaluated",
        "TST-NET-003": "passed",
    }
    assert str(service.server_port) in inner.results()["TST-NET-002"]["unfinished"]
    assert service.connections == 0


def test_without_the_option_the_checks_connect(inner, service):
    inner.write(TESTS)

    inner.run().assert_outcomes(passed=3)

    assert service.connections == 2


def test_the_variable_lowers_the_impact(inner, monkeypatch):
    monkeypatch.setenv("K8SHA_API_ONLY", "1")
    inner.write("def test_impact(k8sha_options): assert str(k8sha_options.impact) == 'rehearse'")

    inner.run("--k8sha-impact=disrupt").assert_outcomes(passed=1)
