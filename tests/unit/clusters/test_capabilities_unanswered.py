"""What an API server did not answer is not taken for something that the cluster lacks."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters import capabilities
from pytest_k8sha.clusters.capabilities import Capabilities, probe
from pytest_k8sha.core.errors import ApiError

VOLUMES, GROUP = "kind:volumes.longhorn.io", "api:longhorn.io"


class Server:
    """Answers as an API server with Longhorn and two nodes; ``refusals`` are the answers that come first."""

    server = "https://192.0.2.1"

    def __init__(
        self, status: int = 200, refusals: int = 0, unavailable: dict[str, str] | None = None
    ) -> None:
        self.status, self.refusals, self.unavailable = status, refusals, unavailable or {}

    def _refuse(self, path: str) -> None:
        if self.refusals:
            self.refusals -= 1
            raise ApiError(
                self.status, method="GET", path=path, reason="Refused", message="for a moment"
            )

    def get(self, path: str, **_: Any) -> Any:
        return (
            {"gitVersion": "v1.36.3"}
            if path == "/version"
            else {"metadata": {"uid": "u"}, "subsets": []}
        )

    @property
    def discovery(self) -> Any:
        self._refuse("/apis")
        kinds = (
            []
            if self.unavailable
            else [SimpleNamespace(group="longhorn.io", qualified="volumes.longhorn.io")]
        )
        return SimpleNamespace(preferred=kinds, unavailable=self.unavailable)

    def resource(self, _: str, kind: str) -> Any:
        if kind == "Node":
            self._refuse("/api/v1/nodes")
        nodes = [{"metadata": {"name": name}} for name in ("a", "b")] if kind == "Node" else []
        return SimpleNamespace(list=lambda *_, **__: nodes)

    def request(self, *_: Any, **__: Any) -> Any:
        return {"status": {}}


@pytest.fixture(autouse=True)
def _short_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(capabilities, "RETRY_TIMEOUT", 0.3)


def probed(server: Any) -> Capabilities:
    return probe(server, {})


def test_one_refusal_hides_nothing() -> None:
    """After one 503 the read is made again."""
    found = probed(Server(503, refusals=1))
    assert found.missing([VOLUMES, GROUP, "nodes>=2"]) == []


def test_a_read_that_failed_leaves_the_question_open() -> None:
    """A server that answers 503 for longer has neither Longhorn nor no Longhorn."""
    found = probed(Server(503, refusals=10**6))
    assert found.undecided([VOLUMES, GROUP, "nodes>=2", "faults:members"]) == [
        VOLUMES,
        GROUP,
        "nodes>=2",
    ]
    assert "503" in found.missing([VOLUMES])[0]


def test_a_read_that_is_forbidden_is_no_open_question() -> None:
    """The reason of what is not evaluated names the request that this login may not make, and no number of nodes."""
    found = probed(Server(403, refusals=10**6))
    assert found.undecided([VOLUMES, "nodes>=2"]) == []
    [reason] = found.missing(["nodes>=2"])
    assert (
        "GET /api/v1/nodes was answered with 403" in reason
        or "GET /apis was answered with 403" in reason
    )


def test_one_broken_aggregated_api_leaves_the_others_known() -> None:
    """Only requirements of the group that the server cannot describe stay open."""
    found = probed(Server(unavailable={"longhorn.io/v1beta2": "the service has no endpoints"}))
    assert found.undecided([VOLUMES, GROUP, "kind:backups.velero.io", "nodes>=3"]) == [
        VOLUMES,
        GROUP,
    ]
