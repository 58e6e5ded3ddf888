"""Masks the confidential values of a namespace: those of its Secrets, the arguments of its containers, and the values
of ConfigMap keys, environment variables and annotations whose name indicates a credential."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.core.safety.secret_values import values_in

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

LONGEST = 8192
"""The maximum length of a masked value; a longer one, such as a release of a deployment tool, is not a credential."""

_NAME = re.compile(r"pass|secret|token|credential|auth|key|private|dsn|connection", re.IGNORECASE)


class Masks:
    """Values that are masked in every line of a diagnosis, besides what `Redactor` knows by its form."""

    def __init__(self) -> None:
        self._redactor = Redactor()

    def learn(
        self, secrets: Iterable[Object], maps: Iterable[Object], pods: Iterable[Object]
    ) -> None:
        """Registers the confidential values in the objects of a namespace."""
        decoded = (raw.decode("utf-8", "replace") for _, raw in values_in(list(secrets)))
        for value in (*decoded, *_of_others(maps, pods)):
            if len(value) <= LONGEST:
                self._redactor.add(value)

    def text(self, value: str) -> str:
        return self._redactor.text(value)


def _of_others(maps: Iterable[Object], pods: Iterable[Object]) -> Iterator[str]:
    """Yields the confidential values of ConfigMaps and pods."""
    for obj in (*maps, *pods):
        data = obj.get("data") or {}
        annotations = obj["metadata"].get("annotations") or {}
        named_values = [*data.items(), *annotations.items()]

        for container in _containers(obj.get("spec") or {}):
            yield from _arguments(container)
            for variable in container.get("env") or []:
                named_values.append((variable["name"], variable.get("value") or ""))

        for name, value in named_values:
            if _NAME.search(name):
                yield str(value)


def _containers(spec: Object) -> Iterator[Object]:
    for group in ("initContainers", "containers", "ephemeralContainers"):
        yield from spec.get(group) or []


def _arguments(container: Object) -> Iterator[str]:
    """The words of a container's arguments, probes and hooks that have a digit or a capital. Events quote probes."""
    probes = [value for key, value in container.items() if key.endswith("Probe")]
    hooks = (container.get("lifecycle") or {}).values()

    texts = list(container.get("args") or [])
    for handler in (container, *probes, *hooks):
        if isinstance(handler, dict):
            texts += _handler_texts(handler)

    # Without the names of options. A path or the name of a variable is not confidential.
    tokens = re.findall(r"(?:--[\w.-]+=?|-\w)?([^\s=&;:@'\"]*)", " ".join(map(str, texts)))
    return (token for token in tokens if re.search(r"[\dA-Z]", token) and token[0] not in "/$")


def _handler_texts(handler: Object) -> list[Any]:
    """Returns the arguments of the command of a container, probe or hook, and the headers and query of its request."""
    command = (handler.get("exec") or handler).get("command") or []
    request = handler.get("httpGet") or {}
    headers = [header.get("value") for header in request.get("httpHeaders") or []]
    query = request.get("path", "").partition("?")[2]
    return [*command[1:], *headers, query]
