"""Reading kubeconfig files: one context at a time, exec plugins included. A user's file is never written."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from pytest_k8sha.clusters.kube.kubeconfig_rules import mistyped_fields
from pytest_k8sha.core import text_files
from pytest_k8sha.core.errors import EnvironmentFailure, FileProblem, FileProblems, UsageError
from pytest_k8sha.core.network.addresses import join_host_port
from pytest_k8sha.core.settings import NO_HOME

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.transport.connection import Connector

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
IN_CLUSTER = "in-cluster"
"""The name of the context that a pod has without a kubeconfig."""

_FILES = ("certificate-authority", "client-certificate", "client-key", "tokenFile")
_SECTIONS = {"clusters": "cluster", "users": "user", "contexts": "context"}
_PLAIN = "!#$&'*+^`|~"
"""The characters allowed in a header name, besides letters, digits and ``_.-~``."""


@dataclass(frozen=True)
class Context:
    """One context with all relative paths resolved: a kubeconfig of its own, as a dictionary."""

    name: str
    config: dict[str, Any]
    anonymous: bool = True
    """Whether a user without credentials is intentionally anonymous. In a file it is not: kubectl prompts for a
    password."""

    @property
    def server(self) -> str:
        return str(self._part("clusters", "cluster").get("server", ""))

    def connector(self, private: Path) -> Connector:
        """Makes a `Connection` with each call; certificates and keys are put into files below ``private`` (0700).

        A call raises `EnvironmentFailure` when the credentials cannot be used, such as an exec plugin that fails.
        """
        # Imported here, because some commands send no requests.
        from pytest_k8sha.clusters.kube.transport.connection import Connector

        cluster = self._part("clusters", "cluster")
        user = self._part("users", "user")
        return Connector(
            self.name, cluster, user, private, tuple(self.impersonation), self.anonymous
        )

    def _part(self, section: str, part: str) -> dict[str, Any]:
        return self.config[section][0].get(part) or {}

    @property
    def impersonation(self) -> list[tuple[str, str]]:
        """The headers of a user who acts as another user: ``as``, ``as-uid``, ``as-groups``, ``as-user-extra``."""
        user = self._part("users", "user")
        if not user.get("as"):
            return []

        headers = [("Impersonate-User", str(user["as"]))]
        if user.get("as-uid"):
            headers.append(("Impersonate-Uid", str(user["as-uid"])))

        headers += [("Impersonate-Group", str(group)) for group in user.get("as-groups") or []]
        for key, values in (user.get("as-user-extra") or {}).items():
            headers += [
                (f"Impersonate-Extra-{quote(str(key), safe=_PLAIN)}", str(value))
                for value in values or []
            ]
        return headers


def paths(explicit: str | Path | None = None) -> list[Path]:
    """Returns the kubeconfig files: the explicit one, else those of ``KUBECONFIG``, else ``~/.kube/config``."""
    if explicit:
        return [Path(explicit).expanduser()]

    listed = [Path(p).expanduser() for p in os.environ.get("KUBECONFIG", "").split(os.pathsep) if p]
    if listed:
        return list(dict.fromkeys(listed))

    try:
        return [Path.home() / ".kube" / "config"]
    except RuntimeError as error:
        raise EnvironmentFailure(NO_HOME, remedy="set HOME or KUBECONFIG") from error


def names(explicit: str | Path | None = None) -> list[str]:
    """The contexts of the kubeconfig; none where no file exists. Raises `FileProblems` for one that cannot be read."""
    files = filter(Path.is_file, paths(explicit))
    contexts = [entry["name"] for path in files for entry in _read(path).get("contexts") or []]
    if not contexts and not explicit and _of_pod():
        return [IN_CLUSTER]
    return list(dict.fromkeys(name for name in contexts if name))


def load(explicit: str | Path | None = None, context: str | None = None) -> Context:
    """One context of the kubeconfig; the current one when ``context`` is None.

    Raises `FileProblems` for a file that cannot be read, `UsageError` for a context that is not in it.
    """
    files = paths(explicit)
    contents = {path: _read(path) for path in files if path.is_file()}
    if not any(contents.values()):
        if not explicit and context in {None, "", IN_CLUSTER}:
            in_cluster = _of_pod()
            if in_cluster:
                return in_cluster
        contents = contents or {files[0]: _read(files[0])}  # which reports why it cannot be read

    merged, current = _merge(contents)
    name = context or current
    chosen = _named(merged["contexts"], name)
    if chosen is None:
        problem = "unknown kubeconfig context" if name else "the kubeconfig has no current context"
        allowed = [entry["name"] for entry in merged["contexts"]]
        raise UsageError(problem, value=name or str(next(iter(contents))), allowed=allowed)

    inner = chosen.get("context") or {}
    cluster = _named(merged["clusters"], inner.get("cluster"))
    user = _named(merged["users"], inner.get("user"))
    if cluster is None:
        raise UsageError(
            f"context {name} names a cluster that is not in the kubeconfig",
            value=inner.get("cluster"),
        )

    user = user or {"name": inner.get("user", ""), "user": {}}
    sections = {"contexts": [chosen], "clusters": [cluster], "users": [user]}
    return Context(
        name,
        {"apiVersion": "v1", "kind": "Config", "current-context": name, **sections},
        anonymous=False,
    )


def single_context(
    name: str, cluster: dict[str, Any], user: dict[str, Any], user_name: str = ""
) -> dict[str, Any]:
    """Returns a kubeconfig with one context. Its cluster has the same name, and so has its user by default."""
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": name,
        "clusters": [{"name": name, "cluster": cluster}],
        "users": [{"name": user_name or name, "user": user}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": user_name or name}}],
    }


def _of_pod() -> Context | None:
    """The service account of the pod in which this process runs; None outside of one."""
    host = os.environ.get("KUBERNETES_SERVICE_HOST")
    port = os.environ.get("KUBERNETES_SERVICE_PORT")
    token = SERVICE_ACCOUNT / "token"
    authority = SERVICE_ACCOUNT / "ca.crt"
    if not (host and port and token.is_file()):
        return None

    cluster = {"server": f"https://{join_host_port(host, port)}"}
    if authority.is_file():
        cluster["certificate-authority"] = str(authority)

    return Context(IN_CLUSTER, single_context(IN_CLUSTER, cluster, {"tokenFile": str(token)}))


def _merge(contents: dict[Path, dict[str, Any]]) -> tuple[dict[str, list[dict[str, Any]]], str]:
    """Returns the entries of each section, and the current context. As in kubectl, the first file that sets a value
    wins."""
    merged: dict[str, list[dict[str, Any]]] = {section: [] for section in _SECTIONS}
    current = ""
    for path, data in contents.items():
        current = current or data.get("current-context") or ""
        for section, entries in merged.items():
            names = {entry["name"] for entry in entries}
            for entry in data.get(section) or []:
                if entry.get("name") not in names:
                    entries.append(_resolved(entry, path.parent))
    return merged, current


def _read(path: Path) -> dict[str, Any]:
    """Returns the validated content of a file; nothing for one that is empty. Raises `FileProblems`."""
    data = _parse(path)
    if data is None:
        return {}
    if not isinstance(data, dict):
        raise FileProblems([FileProblem(str(path), 1, "", "is not a kubeconfig")])

    problems = list(_structural_problems(data))
    if not problems:  # these checks rely on the structure
        problems = [*_duplicates(data), *mistyped_fields(data)]
    if problems:
        raise FileProblems([FileProblem(str(path), 0, field, text) for field, text in problems])
    return data


def _parse(path: Path) -> Any:
    from pytest_k8sha.core import yaml_io

    try:
        return yaml_io.load(text_files.read(path))
    except yaml_io.InvalidYaml as error:
        raise FileProblems([FileProblem(str(path), error.line, "", error.message)]) from None


def _structural_problems(data: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Yields each top-level field that is not as in a kubeconfig, with the problem."""
    for field, expected in (("apiVersion", "v1"), ("kind", "Config")):
        if data.get(field) and data[field] != expected:
            yield field, f"is {data[field]}, but {expected} is expected"

    for section, part in _SECTIONS.items():
        if not _named_all(data.get(section) or [], part):
            yield section, f"a list of {{name: TEXT, {part}: …}} is expected"


def _duplicates(data: dict[str, Any]) -> Iterator[tuple[str, str]]:
    for section in _SECTIONS:
        names = [entry["name"] for entry in data.get(section) or []]
        for number, name in enumerate(names):
            if name in names[:number]:
                yield (
                    f"{section}.{number}.name",
                    f"there is another entry with the duplicate name {name}",
                )


def _named_all(entries: Any, part: str) -> bool:
    """Whether ``entries`` is a list of mappings, each with a name and an optional mapping under ``part``."""
    return isinstance(entries, list) and all(
        isinstance(entry, dict)
        and isinstance(entry.get("name"), str)
        and isinstance(entry.get(part) or {}, dict)
        for entry in entries
    )


def _resolved(entry: dict[str, Any], folder: Path) -> dict[str, Any]:
    """Returns the entry with relative paths resolved against the folder of its kubeconfig."""
    result = {**entry}
    for part in ("cluster", "user"):
        if isinstance(entry.get(part), dict):
            inner = dict(entry[part])
            for key in _FILES:
                if inner.get(key):
                    inner[key] = os.path.normpath(folder.absolute() / inner[key])

            command = (inner.get("exec") or {}).get("command", "")
            # Do not resolve symbolic links: some programs depend on the name by which they are invoked.
            if "/" in command:
                inner["exec"] = {
                    **inner["exec"],
                    "command": os.path.normpath(folder.absolute() / command),
                }
            result[part] = inner
    return result


def _named(entries: list[dict[str, Any]], name: str | None) -> dict[str, Any] | None:
    return next((entry for entry in entries if entry.get("name") == name), None)
