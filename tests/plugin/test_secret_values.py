"""The values of Secrets that a test sends or reads reach neither the terminal nor a file."""

from __future__ import annotations

import base64
from typing import TYPE_CHECKING

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.model import Run

if TYPE_CHECKING:
    from pathlib import Path

    from tests.conftest import KeptCluster
    from tests.plugin.conftest import Inner

TESTS = """
import base64, logging, os
from kubernetes.client import CoreV1Api

def value(cluster, name):
    return base64.b64decode(cluster.resource("v1", "Secret").get(name, "default")["data"]["dsn"]).decode()

def test_sent(cluster, namespace):
    body = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, "stringData": {"dsn": os.environ["SENT"]}}
    assert cluster.resource("v1", "Secret").create(body, namespace)["data"] == {}

def test_shortened_by_pytest(cluster):
    assert value(cluster, "long") == "other"

def test_exception_and_output(cluster, record_property):
    text = value(cluster, "word")
    print("connecting with", text)
    logging.warning("connecting with %s", text)
    record_property("dsn", text)
    raise ConnectionError(text)

def test_output_of_a_pass(cluster):
    print(value(cluster, "lines"))

def test_official_client(cluster):
    assert CoreV1Api(cluster.api_client).read_namespaced_secret("official", "default").data["dsn"] == ""

@check("APP-SEC-001", "a check", severity="low", impact="observe")
def test_finding(cluster, judge):
    judge.failed("Secret default/verdict", seen=value(cluster, "finding") + " " + value(cluster, "verdict"))
"""

VALUES = {
    "long": "Zq81xWv0Tn53KpLr7Yd2Hs46BmGc9FjA" * 2 + "UeR5oN3iVt8X",
    "word": "zebracrossing",
    "lines": "[client]\nhost=db9.internal\npw=Kx72mQv04Lp\n",
    "official": "Official-7731-Value",
    "finding": "Finding-5520-Value",
}
SENT = "Sent-9042-Value"


def test_no_value_is_shown(
    real: Inner, local_cluster: KeptCluster, tmp_path: Path, monkeypatch
) -> None:
    """Not in plain text, in base64 or in part; and a Secret whose value is a verdict leaves the record readable."""
    cluster = Cluster(
        local_cluster.state, LocalProvider(), run=Run("r-values", "test", 2**31), private=tmp_path
    )
    secrets, stored = cluster.resource("v1", "Secret"), {**VALUES, "verdict": "failed"}
    for name, text in stored.items():
        secrets.create({"metadata": {"name": name}, "stringData": {"dsn": text}}, "default")
    monkeypatch.setenv("SENT", SENT)
    real.write(TESTS)
    try:
        options = [
            "-rA",
            "--showlocals",
            "--junitxml=out/junit.xml",
            "-ojunit_logging=all",
            "-ojunit_family=legacy",
        ]
        result = real.run(*options)
    finally:
        for name in stored:
            secrets.delete(name, "default")
    assert sorted(real.verdicts().values()) == ["failed"] * 5 + ["passed"]
    files = [path for path in real.record.parent.rglob("*") if path.is_file()]
    shown = "\n".join([result.stdout.str(), *(path.read_text() for path in files)])
    assert "ConnectionError" in shown
    assert "connecting with" in shown
    forms = [
        form
        for text in (*VALUES.values(), SENT)
        for form in (text, base64.b64encode(text.encode()).decode())
    ]
    assert [
        part for form in forms for i in range(len(form) - 9) if (part := form[i : i + 10]) in shown
    ] == []
