"""Records the responses of the real API server, and replays them with a variation.

Each request reaches the server once, so all evaluations of a case see the same state.
"""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from email.utils import formatdate

import urllib3

from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import TransportError
from pytest_k8sha.core.safety.guard import Target

SEND = Client._send
JSON = {"Content-Type": "application/json"}


@dataclass(frozen=True)
class Variation:
    """How a replay differs from the recording."""

    forbidden: str = ""
    """A resource, such as ``deployments.apps``, whose requests get a 403."""
    times_out: str = ""
    rewrite: Callable[[dict], None] | None = None
    """Changes each object of a response in place."""
    added: Sequence[dict] = ()
    """Objects that the lists of their kinds also have."""
    seconds_later: float = 0


class Recording:
    def __init__(self):
        self.time = clock.epoch()
        self.responses = {}

    def response(self, client, request):
        """Returns the status, the headers and the body."""
        identity = [client.guard.cluster, client.who, list(client._headers.items())]
        if request[1] in {"/livez", "/readyz"}:  # these go to each API server
            identity.append(client.server)

        key = json.dumps([identity, request[:-1]], sort_keys=True)  # without the timeout
        if key not in self.responses:
            self.responses[key] = _fetch(client, request)
        return self.responses[key]


def _fetch(client, request):
    # The API server responds with 429 until the watch cache of a new CRD is ready.
    for _ in range(600):
        response = SEND(client, *request, stream=False)
        if response.status != 429:
            break
        threading.Event().wait(0.1)  # an evaluation skips the pauses of `clock`

    # The others describe how the body was sent, and when.
    kept = ("Content-Type", "X-Kubernetes-")
    headers = {name: text for name, text in response.headers.items() if name.startswith(kept)}
    return response.status, headers, response.data


class Replay:
    """Answers the requests of one evaluation, and notes what it read."""

    def __init__(self, recording, variation):
        self.recording = recording
        self.variation = variation
        self.resources = set()
        self.objects = []

    def send(self, client, *request):
        method, path, query = request[:3]
        target = Target.of(path)
        resource = _resource_of(target)
        if resource:
            self.resources.add(resource)
            if resource == self.variation.times_out:
                raise TransportError("timeout", method=method, path=path, cause="read timed out")
            if resource == self.variation.forbidden:
                return _forbidden(resource)

        if target.name and self.variation.added:
            kind = client.discovery.by_plural(target.group, target.resource)
            for obj in self._added(kind, target.namespace) if kind else ():
                if obj["metadata"]["name"] == target.name:
                    return _response(200, JSON, json.dumps(obj).encode())

        status, headers, body = self.recording.response(client, request)
        is_json = "json" in headers.get("Content-Type", "")
        has_objects = resource and (method, status) == ("GET", 200) and is_json
        if has_objects and not (self.variation.forbidden or self.variation.times_out):
            kind = client.discovery.by_plural(target.group, target.resource)
            body = self._varied(json.loads(body), kind, target, query or {})
        if status == 201 and path.endswith("/selfsubjectreviews"):
            body = _created_now(json.loads(body))
        return _response(status, headers, body)

    def _varied(self, document, kind, target, query):
        if document.get("kind") == f"{kind.kind}List":
            objects = document["items"]
            is_narrowed = any(map(query.get, ("labelSelector", "fieldSelector", "continue")))
            if not is_narrowed:
                objects += self._added(kind, target.namespace)
        else:
            objects = [document] if document.get("kind") == kind.kind else []

        for obj in objects:
            obj.update(apiVersion=document["apiVersion"], kind=kind.kind)
            self.objects.append(obj)

        if self.variation.rewrite:
            document = json.loads(json.dumps(document))
            for obj in document.get("items", [document]) if objects else ():
                self.variation.rewrite(obj)
        return json.dumps(document).encode()

    def _added(self, kind, namespace):
        return [
            obj
            for obj in self.variation.added
            if (obj["apiVersion"], obj["kind"]) == (kind.api_version, kind.kind)
            and namespace in {"", obj["metadata"].get("namespace")}
        ]


def _resource_of(target):
    """Returns the name that a role would use; empty for a path such as /version."""
    if not (target and target.resource):
        return ""
    return f"{target.resource}.{target.group}".rstrip(".")


def _created_now(review):
    """Checks take the time of the API server from a review, so it must follow the clock of the replay."""
    review["metadata"]["creationTimestamp"] = f"{clock.wall():%Y-%m-%dT%H:%M:%SZ}"
    return json.dumps(review).encode()


def _forbidden(resource):
    status = {"kind": "Status", "reason": "Forbidden", "message": f"{resource} is forbidden"}
    return _response(403, JSON, json.dumps(status).encode())


def _response(status, headers, body):
    date = formatdate(clock.epoch(), usegmt=True)
    return urllib3.HTTPResponse(body, {**headers, "Date": date}, status)
