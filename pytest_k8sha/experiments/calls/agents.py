"""Starts the proxy on nodes, and talks to it through the API server."""

from __future__ import annotations

import json
import threading
from collections import defaultdict
from collections.abc import Collection
from importlib import resources
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.kube.streaming.exec_session import CommandEnded, ExecSession
from pytest_k8sha.core.errors import Inconclusive, K8shaError, NotEvaluated, RequestError
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.image_names import full_name
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import container_statuses
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.settings import Settings

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

IMAGE = "python:3.15-alpine"
START = 180.0
_ANSWER = 60.0
_IMAGE_REMEDY = (
    "set K8SHA_PROXY_IMAGE to an image that the nodes can get, and that has "
    "Python 3.10 or newer as `python3`, with the whole standard library"
)
_PACKAGE = f"{__package__}.agent"
MOUNTED_PACKAGES = {"agent": _PACKAGE, "hpack": "hpack"}
"""The Python packages that the pod gets, by the name of their ConfigMap. Its image needs nothing but Python."""


def source_files(package: str) -> dict[str, str]:
    """Returns the modules of an installed package, by file name."""
    files = resources.files(package).iterdir()
    return {
        file.name: file.read_text(encoding="utf-8") for file in files if file.name.endswith(".py")
    }


class Agents:
    """One privileged pod on each node that has a fault. Only `ask` is thread-safe."""

    def __init__(self, cluster: ConnectedCluster) -> None:
        self._cluster = cluster
        self._namespace = ""
        self._image = Settings.from_environment().proxy_image or IMAGE
        self._chain = nonce("k8sha").upper()
        """Unique, so that the agents remove only their own rules."""
        self.sessions: dict[str, ExecSession] = {}
        self._journalled: dict[str, int] = {}
        self._in_use = defaultdict[str, threading.Lock](threading.Lock)

    def start(self, nodes: Collection[str]) -> None:
        """Starts an agent on each of the nodes that has none.

        Raises `NotEvaluated` if the image is not available, or does not run.
        """
        cluster = self._cluster
        new = sorted(set(nodes) - self.sessions.keys())
        if not new:
            return

        self._provide_image(new)
        if not self._namespace:
            self._upload_source()

        pods = [helper_pods.create(cluster.client, self._pod(node)) for node in new]
        helper_pods.wait_for(
            cluster,
            pods,
            what="the proxy's pods are ready",
            timeout=START,
            until=self._is_ready,
            growth=1.0,
            start_error=lambda _, reason: self._image_error(reason),
        )

        # All agents start before the first one is awaited.
        for node, pod in zip(new, pods, strict=True):
            self._open_session(node, name_of(pod))
        for node in new:
            self._await_first_answer(node)

    def _provide_image(self, nodes: Collection[str]) -> None:
        """Has the provider copy the image to the nodes, if it can and they lack it."""
        ensure = getattr(self._cluster.provider, "ensure_image", None)
        # The provider runs a command on every node, which takes far longer than reading a status.
        if not ensure or all(map(self._reports_image, nodes)):
            return

        try:
            ensure(self._cluster.state, self._image)
        except NotEvaluated as error:
            raise NotEvaluated(f"the proxy {error}", remedy=_IMAGE_REMEDY) from error

    def _reports_image(self, node_name: str) -> bool:
        node = self._cluster.resource("v1", "Node").get(node_name)
        images = value_at(node, "status.images") or []

        # A node reports each image with its registry.
        spellings = {self._image, full_name(self._image)}
        return any(spellings.intersection(image.get("names") or []) for image in images)

    def _upload_source(self) -> None:
        """Creates the proxy's namespace, with a ConfigMap for each Python package."""
        cluster = self._cluster
        level = {
            f"pod-security.kubernetes.io/{mode}": "privileged"
            for mode in ("enforce", "warn", "audit")
        }
        self._namespace = cluster.create_namespace("k8sha-proxy", level)
        for name, package in MOUNTED_PACKAGES.items():
            config_map = {"metadata": {"name": name}, "data": source_files(package)}
            cluster.resource("v1", "ConfigMap").create(config_map, self._namespace)

    def _is_ready(self, pod: Object) -> bool:
        """Raises `NotEvaluated` at the first failure of the container, which no restart would cure."""
        for node in self.sessions:  # an agent that hears nothing ends
            self.ask(node, {"pods": {}})

        if is_ready(pod):
            return True
        for status in container_statuses(pod):
            ended = value_at(status, "state.terminated") or value_at(status, "lastState.terminated")
            if ended:
                raise self._image_error(ended.get("message") or f"exit code {ended['exitCode']}")
        return False

    def _open_session(self, node: str, pod: str) -> None:
        cluster = self._cluster
        # When its pod is deleted, an agent removes its rules.
        delete = undo.Undo("DELETE", f"/api/v1/namespaces/{self._namespace}/pods/{pod}")
        self._journalled[node] = undo.begin(cluster, f"network of the pods on {node}", [delete])
        self.sessions[node] = ExecSession(
            cluster.client, pod, self._namespace, self._command("serve")
        )

    def _await_first_answer(self, node: str) -> None:
        """Raises `NotEvaluated` if the Python of the image cannot import the proxy."""
        try:
            self.ask(node, {"pods": {}})
        except Inconclusive as error:
            if isinstance(error.__cause__, CommandEnded):
                raise self._image_error(str(error.__cause__)) from error
            raise

    def _image_error(self, reason: str) -> NotEvaluated:
        # The last line of a traceback has the error.
        last_line = reason.strip().rpartition("\n")[2]
        return NotEvaluated(
            f"the proxy cannot start from the image {self._image}: {last_line}",
            remedy=_IMAGE_REMEDY,
        )

    def _command(self, role: str) -> list[str]:
        return ["python3", "-B", "-S", "-m", _PACKAGE, role, self._chain]

    def _pod(self, node: str) -> Object:
        volumes: list[Object] = [{"name": "run", "emptyDir": {}}]
        mounts = [{"name": "run", "mountPath": "/run/k8sha"}]
        for name, package in MOUNTED_PACKAGES.items():
            volumes.append({"name": name, "configMap": {"name": name}})
            mounts.append({"name": name, "mountPath": f"/k8sha/{package.replace('.', '/')}"})

        container = {
            "name": "proxy",
            "image": self._image,
            "imagePullPolicy": "IfNotPresent",
            "command": self._command("guard"),
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "workingDir": "/k8sha",
            "securityContext": {"privileged": True, "runAsUser": 0},
            "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}},
            "volumeMounts": mounts,
        }
        spec = {
            "nodeName": node,
            "hostPID": True,
            "restartPolicy": "OnFailure",
            "automountServiceAccountToken": False,
            "tolerations": [{"operator": "Exists"}],
            "containers": [container],
            "volumes": volumes,
        }
        return {"metadata": {"name": nonce("proxy"), "namespace": self._namespace}, "spec": spec}

    def ask(self, node: str, request: dict[str, Any]) -> dict[str, Any]:
        """Sends a request to the agent of a node, and returns its answer.

        Raises `Inconclusive` if the agent has ended, or cannot change the pod's network.
        """
        text = json.dumps(request).encode() + b"\n"
        try:
            with self._in_use[node]:
                _, line = self.sessions[node].ask(text, b"= ", _ANSWER)
        except RequestError as error:
            raise Inconclusive(
                f"the proxy on node {node} has ended, and its faults with it: {error}"
            ) from error

        answer: dict[str, Any] = json.loads(line)
        if "error" in answer:
            problem = f"the proxy on node {node} cannot intercept packets: {answer['error']}"
            raise Inconclusive(problem, remedy=answer.get("remedy"))
        return answer

    def stop(self) -> None:
        """Ends all agents, which removes their rules, and deletes their namespace.

        Never raises: the pod of an agent that does not answer removes the rules when the run deletes it.
        """
        for node, session in self.sessions.items():
            try:
                session.ask(b"\n", b"= ", _ANSWER)
            except K8shaError:
                continue
            finally:
                session.close()
            undo.end(self._cluster, self._journalled[node])

        self.sessions = {}
        if self._namespace:
            try:
                self._cluster.delete_namespace(self._namespace, wait=False)
            except K8shaError:
                return
            self._namespace = ""
