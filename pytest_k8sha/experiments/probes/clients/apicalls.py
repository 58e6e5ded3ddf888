"""Kubernetes API requests in the probe's process: reads, and writes that are read back.

They use `kube.client` like all others. Each has its own connection and runs in a thread.
"""

from __future__ import annotations

import asyncio
import json
import math
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from pytest_k8sha.clusters.kube import kubeconfig
from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.clusters.kube.transport.connection import SharedConnector
from pytest_k8sha.core.errors import ApiError, EnvironmentFailure, TransportError
from pytest_k8sha.core.model import Impact, Run
from pytest_k8sha.core.safety.guard import Guard
from pytest_k8sha.experiments.probes.clients.protocols import NONCE, Result
from pytest_k8sha.experiments.probes.sample import RequestOutcome

_OUTCOME_OF_TRANSPORT_ERROR = {
    "refused": RequestOutcome.REFUSED,
    "reset": RequestOutcome.RESET,
    "timeout": RequestOutcome.TIMEOUT,
    "truncated": RequestOutcome.WRONG,
}
_CLOSE_CONNECTION = {"Connection": "close"}
"""With reused connections, each thread would see the same outage differently."""

MOST_THREADS = 400

GONE = frozenset({404, 409})
"""Statuses that mean that an object is gone or has just changed. They are not refusals."""


def filled(body: Any, nonce: str) -> Any:
    """Returns the body with `NONCE` replaced by the nonce of one request."""
    return json.loads(json.dumps(body).replace(NONCE, nonce))


def client_of(order: Mapping[str, Any], *, namespaces: set[str]) -> Client:
    """Returns a client for the probe's process. It may read, send dry runs if ``order`` describes one, and write in
    ``namespaces``, which the run owns."""
    context = kubeconfig.load(order["kubeconfig"] or None, order["context"] or None)
    private = Path(order["private"])
    base_ceiling = Impact.REHEARSE if order.get("rehearsal") else Impact.OBSERVE
    connect = context.connector(private)
    guard = Guard(
        cluster=order["cluster"],
        ceiling=Impact.EXERCISE if namespaces else base_ceiling,
        run=Run(**order["run"]),
        namespaces=namespaces,
    )
    shared = SharedConnector(
        lambda: connect().at(order["url"], order["server_name"]) if order.get("url") else connect()
    )
    shared()  # log in now: it may take seconds, which must not count toward the first sample
    return Client(shared, guard=guard, private=private, headers=context.impersonation, who="probe")


class ApiProbeClient:
    """Sends a probe's API requests. ``order`` holds a kubeconfig, the uids that a read may return, and the objects to
    write to in turn."""

    def __init__(self, order: Mapping[str, Any]) -> None:
        self._client = client_of(
            order, namespaces={order["namespace"]} if order["objects"] else set()
        )
        self._config = order
        self._turn = 0
        self._timeout = float(order["timeout"])
        # A request that timed out still holds its thread while it connects and reads; a write does both twice.
        threads = math.ceil(order["rate"] * self._timeout * 4) + 8
        self._threads = ThreadPoolExecutor(min(MOST_THREADS, threads))

    async def send(self, nonce: str) -> Result:
        """Sends one request of the probe, and returns its result."""
        self._turn += 1
        return await asyncio.get_running_loop().run_in_executor(
            self._threads, self._call, nonce, self._turn
        )

    def _call(self, nonce: str, turn: int) -> Result:
        try:
            if self._config["rehearsal"]:
                return self._rehearse(nonce)
            if not self._config["objects"]:
                return self._read()
            return self._write(nonce, turn)
        except TransportError as error:
            return Result(
                _OUTCOME_OF_TRANSPORT_ERROR.get(error.kind, RequestOutcome.ERROR),
                detail=str(error)[:200],
            )
        except EnvironmentFailure as error:  # no credentials, so nothing was sent
            return Result(RequestOutcome.MISSED, detail=str(error)[:200])
        except ApiError as error:
            # 401 is about the login, not the service. Many missed samples do not pass either.
            outcome = RequestOutcome.MISSED if error.status == 401 else RequestOutcome.ERROR
            return Result(
                outcome, detail=f"HTTP {error.status} {error.reason}: {error.message}"[:200]
            )

    def _read(self) -> Result:
        """Reads the namespace kube-system, whose uid shows which cluster responds."""
        response = self._request("GET", "/api/v1/namespaces/kube-system")
        uid = response["metadata"]["uid"] if isinstance(response, dict) else ""
        if uid not in self._config["uids"]:
            return Result(
                RequestOutcome.WRONG, detail=f"another cluster answers: {uid or response!r}"[:200]
            )
        return Result(RequestOutcome.OK)

    def _write(self, nonce: str, turn: int) -> Result:
        """Writes the nonce to a ConfigMap and reads it back. Each round over all ConfigMaps uses the next key."""
        objects = self._config["objects"]
        round_, index = divmod(turn, len(objects))
        name = objects[index]
        field = f"f{round_ % self._config['fields']}"
        path = f"/api/v1/namespaces/{self._config['namespace']}/configmaps/{name}"
        self._request("PATCH", path, body={"data": {field: nonce}})
        response = self._request("GET", path)
        stored = (response.get("data") or {}).get(field, "") if isinstance(response, dict) else ""
        if stored != nonce:
            return Result(RequestOutcome.WRONG, detail=f"read back {stored!r}, wrote {nonce!r}")
        return Result(RequestOutcome.OK)

    def _rehearse(self, nonce: str) -> Result:
        """Sends a dry-run write, whose response must contain the nonce."""
        rehearsal = self._config["rehearsal"]
        body = filled(rehearsal["body"], nonce)
        try:
            response = self._request(
                rehearsal["method"], rehearsal["path"], body, {"dryRun": "All"}
            )
        except ApiError as error:
            if error.status not in GONE:
                raise
            return Result(RequestOutcome.MISSED, detail=f"HTTP {error.status} {error.reason}")

        if nonce not in json.dumps(response):
            return Result(
                RequestOutcome.WRONG, detail="the response does not contain what was written"
            )
        return Result(RequestOutcome.OK)

    def _request(
        self, method: str, path: str, body: Any = None, query: Mapping[str, Any] | None = None
    ) -> Any:
        return self._client.request(
            method, path, query=query, body=body, headers=_CLOSE_CONNECTION, timeout=self._timeout
        )
