"""Reads the settings of a pod in which addresses can be: its environment, command lines and mounted ConfigMaps."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.dependencies.addresses import is_secret

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import Source
    from pytest_k8sha.clusters.kube.resources import Object

    ConfigMaps = Mapping[tuple[str, str], Mapping[str, str]]
    """The data by namespace and name."""

_VARIABLE = re.compile(r"\$\((\w+)\)|\$\{([\w.]+)(?::-?([^${}]*))?\}|\$([A-Z_][A-Z0-9_]*)")
_MAX_VARIABLE = 2000
"""Longer values are not substituted, so that variables that refer to each other cannot grow without bounds."""
_UNKNOWN = "$"
"""The value of a variable that is secret or cannot be known. No host name contains it."""
_NOT_SETTINGS = re.compile(
    r"\.(md|html?|css|svg|crt|pem|key)$|licen[cs]e|readme|passw", re.IGNORECASE
)


def config_map_names(pod: Object) -> Iterator[str]:
    """Yields the ConfigMaps that a pod spec refers to."""
    references: list[Any] = [
        source for volume in pod.get("volumes") or () for source in _sources(volume)
    ]
    for container in _containers(pod):
        references += [source.get("configMapRef") for source in container.get("envFrom") or ()]
        references += [
            (entry.get("valueFrom") or {}).get("configMapKeyRef")
            for entry in container.get("env") or ()
        ]
    return (reference.get("name", "") for reference in references if reference)


def settings(
    pod: Object, namespace: str, config_maps: ConfigMaps
) -> Iterator[tuple[Source, str, str, str]]:
    """Yields the source and the detail of an edge, a key, and its text with the variables expanded."""
    volumes = {volume.get("name"): _sources(volume) for volume in pod.get("volumes") or ()}
    for container in _containers(pod):
        environment = _environment(container, namespace, config_maps)
        for name, value in environment.items():
            port = (
                environment.get(f"{name.removesuffix('HOST')}PORT", "")
                if name.endswith("HOST")
                else ""
            )
            yield (
                "environment",
                name,
                name,
                f"{value}:{port}" if port.isdigit() and ":" not in value else value,
            )

        arguments = [*(container.get("command") or ()), *(container.get("args") or ())]
        if arguments:
            line = " ".join(
                f";{item};" if len(item.split()) > 1 and item[0] != "-" else item
                for item in map(str, arguments)
            )
            yield (
                "arguments",
                f"container {container['name']}",
                "",
                _expanded(line.replace(" ;", " ; "), environment),
            )

        for mount in container.get("volumeMounts") or ():
            for source in volumes.get(mount.get("name"), ()):
                data = config_maps.get((namespace, source.get("name", "")), {})
                paths = {item["key"]: item["path"] for item in source.get("items") or ()} or {
                    key: key for key in data
                }
                for key, path in paths.items():
                    is_mounted = key in data and f"{path}/".startswith(
                        f"{mount.get('subPath') or path}/"
                    )
                    # A dashboard.
                    if is_mounted and not _NOT_SETTINGS.search(key) and '"panels"' not in data[key]:
                        name = "" if "." in key or "\n" in data[key].strip() else key
                        yield (
                            "configmap",
                            f"{source['name']}/{key}",
                            name,
                            _expanded(data[key], environment),
                        )


def _containers(pod: Object) -> list[Object]:
    return [*(pod.get("initContainers") or ()), *(pod.get("containers") or ())]


def _sources(volume: Object) -> list[Object]:
    sources = [volume, *((volume.get("projected") or {}).get("sources") or ())]
    return [source["configMap"] for source in sources if source.get("configMap")]


def _environment(container: Object, namespace: str, config_maps: ConfigMaps) -> dict[str, str]:
    def data(reference: Any) -> Mapping[str, str]:
        if not reference:
            return {}
        return config_maps.get((namespace, reference.get("name", "")), {})

    environment: dict[str, str] = {}
    for source in container.get("envFrom") or ():
        environment |= {
            source.get("prefix", "") + key: text
            for key, text in data(source.get("configMapRef")).items()
        }

    for entry in container.get("env") or ():
        source = entry.get("valueFrom") or {}
        reference = source.get("configMapKeyRef")
        if reference:
            value = data(reference).get(
                reference.get("key"), environment.get(entry["name"], _UNKNOWN)
            )
        elif source:
            value = (
                namespace
                if (source.get("fieldRef") or {}).get("fieldPath") == "metadata.namespace"
                else _UNKNOWN
            )
        else:
            value = _expanded(str(entry.get("value") or ""), environment)
        environment[entry["name"]] = value

    return {name: _UNKNOWN if is_secret(name) else value for name, value in environment.items()}


def _expanded(text: str, environment: Mapping[str, str]) -> str:
    """Expands ``$(NAME)`` as the kubelet does, and ``$NAME`` and ``${NAME:default}`` as a shell or a framework does."""

    def value(match: re.Match[str]) -> str:
        name = match[1] or match[2] or match[4]
        # The kubelet sets it for each Service.
        if name not in environment and name.endswith("_SERVICE_HOST"):
            return name.removesuffix("_SERVICE_HOST").lower().replace("_", "-")

        result = environment.get(name, match[3] or _UNKNOWN)
        if is_secret(name) or len(result) > _MAX_VARIABLE:
            return _UNKNOWN
        return result

    return _VARIABLE.sub(value, text) if "$" in text else text
