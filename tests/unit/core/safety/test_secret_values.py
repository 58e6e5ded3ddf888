"""Which values of Secrets a run learns, and where it masks them."""

from __future__ import annotations

import base64
import json
from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters.kube.foreign_requests import read_secrets_of_command
from pytest_k8sha.core.model import Impact, Run
from pytest_k8sha.core.safety.guard import Guard
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.core.safety.secret_values import OutputMask

VALUE = "Tr0ub4dor&3x"
ENCODED = base64.b64encode(VALUE.encode()).decode()
SECRET = {"data": {"dsn": ENCODED}}
PATH = "/api/v1/namespaces/shop/secrets"


@pytest.fixture
def guard() -> Guard:
    return Guard("east", Impact.DISRUPT, Run("r", "test", 0))


@pytest.mark.parametrize(
    "document",
    [
        SECRET,
        {"stringData": {"dsn": VALUE}},
        {"data": {"dsn": VALUE}},
        {"items": [SECRET]},
        {"rows": [{"object": SECRET}]},
        json.dumps({"type": "MODIFIED", "object": SECRET}).encode(),
        [{"op": "replace", "path": "/data/dsn", "value": ENCODED}],
        [{"op": "add", "path": "/stringData", "value": {"dsn": VALUE}}],
    ],
)
def test_a_credential_is_masked_everywhere(guard: Guard, document: object) -> None:
    """In whichever form the API carries it."""
    guard.learn_secrets(PATH, document)
    assert Redactor(guard.run.secrets).text(f"a {VALUE} b {ENCODED}") == "a [redacted] b [redacted]"


def test_a_name_is_masked_in_output_only(guard: Guard) -> None:
    """A Secret with the user name ``postgres`` does not rename the StatefulSet in findings."""
    guard.learn_secrets(PATH, {"stringData": {"username": "postgres"}})
    assert (
        Redactor(guard.run.secrets).text("StatefulSet db/postgres cG9zdGdyZXM=")
        == "StatefulSet db/postgres [redacted]"
    )
    assert "postgres" not in OutputMask(guard.run)("assert 'postgres' == ''")


def test_other_kinds_are_not_masked(guard: Guard) -> None:
    """A ConfigMap has ``data`` too, and can be called ``secrets``."""
    guard.learn_secrets("/api/v1/namespaces/shop/configmaps/secrets", {"data": {"dsn": VALUE}})
    assert OutputMask(guard.run)(VALUE) == VALUE


@pytest.mark.parametrize(
    ("line", "paths"),
    [
        ("get secret db -o jsonpath={.data.dsn}", [PATH]),
        ("get secrets/db --namespace=red", ["/api/v1/namespaces/red/secrets"]),
        ("get cm,secret -A", ["/api/v1/secrets"]),
        ("get pod secret-santa", []),
    ],
)
def test_the_secrets_of_a_kubectl_command_are_read(
    guard: Guard, line: str, paths: list[str]
) -> None:
    """Its output can have any format, so the values come from the API."""
    requested: list[str] = []
    read_secrets_of_command(
        SimpleNamespace(guard=guard, get=requested.append), line.split(), lambda: "shop"
    )
    assert requested == paths


def test_a_literal_of_a_kubectl_command_is_masked(guard: Guard) -> None:
    """An error quotes the command, and then there is no Secret to read."""
    line = ["create", "secret", "generic", "db", f"--from-literal=dsn={VALUE}"]
    read_secrets_of_command(SimpleNamespace(guard=guard, get=lambda _: None), line, lambda: "shop")
    assert VALUE not in OutputMask(guard.run)(" ".join(line))
