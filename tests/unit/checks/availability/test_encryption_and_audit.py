"""Encryption at rest is that of every API server: each is configured by itself."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.availability.control_plane import encryption_and_audit
from pytest_k8sha.core.errors import TransportError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.probes.cluster_health import control_plane


class Store:
    """An etcd of two members, and what two API servers write there: ``b`` does not encrypt, and ``c`` is away."""

    def __init__(self) -> None:
        self.raw: dict[str, bytes] = {}

    def __len__(self) -> int:
        return 2

    def value(self, _: int, key: str) -> bytes | None:
        return self.raw.get(key)

    def at(self, url: str, **_: Any) -> Any:
        def create(body: dict[str, Any], namespace: str) -> None:
            if url == "c":
                raise TransportError("refused", method="POST", path="/", cause="nobody listens")
            plain = body["stringData"]["canary"].encode()
            key = f"/registry/secrets/{namespace}/{body['metadata']['name']}"
            self.raw[key] = b"k8s:enc:secretbox:v1:key1:?" if url == "a" else b"k8s\0" + plain

        secrets = SimpleNamespace(create=create, get=lambda *_: {"data": {"canary": "…"}})
        return SimpleNamespace(resource=lambda *_: secrets)


def test_one_api_server_that_does_not_encrypt_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    """Behind the cluster's address any of them may answer; one that cannot be asked leaves itself open."""
    store, judge = Store(), Judge()
    found = [control_plane.Endpoint(name, 6443, name) for name in "abc"]
    monkeypatch.setattr(control_plane, "endpoints", lambda _: found)
    cluster: Any = SimpleNamespace(client=store, etcd=store, run=SimpleNamespace(secrets=set()))
    encryption_and_audit.check_encryption(cluster, "shop", judge)
    verdicts = {f.subject.rpartition("API server ")[2]: f.verdict for f in judge.findings}
    assert verdicts == {
        "a:6443": Verdict.PASSED,
        "b:6443": Verdict.FAILED,
        "c:6443": Verdict.INCONCLUSIVE,
    }
    assert len(cluster.run.secrets) == 3
