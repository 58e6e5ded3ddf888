"""Runs `kubectl` against a cluster and namespace, with JSON output."""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.foreign_requests import read_secrets_of_command
from pytest_k8sha.clusters.verbs import programs
from pytest_k8sha.clusters.verbs.references import resolve
from pytest_k8sha.core import temporary, yaml_io
from pytest_k8sha.core.errors import KindNotServed, ProgramUnavailable

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

AS_JSON = frozenset(
    {
        "get",
        "create",
        "apply",
        "patch",
        "replace",
        "label",
        "annotate",
        "set",
        "scale",
        "expose",
        "run",
        "version",
    }
)
"""The commands that support JSON output."""
WITHOUT_NAMESPACE = frozenset(
    {
        "version",
        "api-resources",
        "api-versions",
        "cluster-info",
        "config",
        "explain",
        "cordon",
        "uncordon",
        "drain",
    }
)
TO_KUBELET = frozenset({"logs", "exec", "attach", "port-forward", "cp"})
"""Commands for which the API server connects to a node."""
_NAMESPACE = ("-n", "--namespace", "-A", "--all-namespaces")
_OUTPUT = ("-o", "--output", "--raw", "-w", "--watch")


def split(arguments: Sequence[str]) -> list[str]:
    """Splits a single command line into arguments. Separate arguments are returned unchanged."""
    line = shlex.split(arguments[0]) if len(arguments) == 1 else list(arguments)
    return line[1:] if line[:1] == ["kubectl"] else line


def run(
    client: Client,
    arguments: Sequence[str],
    *,
    kubeconfig: Path,
    namespace: Callable[[], str],
    stdin: bytes | None,
    timeout: float,
) -> Any:
    """Runs kubectl and returns its output, parsed if it is JSON. ``namespace`` is called only if the command needs one.

    Raises `ProgramFailed` with kubectl's error output, or `ProgramUnavailable`.
    """
    line = split(arguments)
    target_namespace = ""
    if not _has_option(line, _NAMESPACE) and _is_namespaced(client, line):
        target_namespace = namespace()

    command = ["kubectl", *line]
    if line and line[0] in AS_JSON and not _has_option(line, _OUTPUT):
        # Right after the verb: the arguments after "--" belong to another program.
        command.insert(2, "--output=json")

    try:
        with temporary.folder() as folder:
            env = {
                **os.environ,
                "KUBECONFIG": _kubeconfig_files(kubeconfig, target_namespace, folder),
            }
            result = programs.run(
                [command], need="`cluster.kubectl`", stdin=stdin, env=env, timeout=timeout
            )
    except ProgramUnavailable as error:
        remedy = f"{error.remedy}; `cluster.get`, `apply`, `wait`, `logs` and the other verbs do not need it"
        raise ProgramUnavailable(error.problem, remedy=remedy) from error
    finally:
        read_secrets_of_command(client, line, namespace)

    try:
        return json.loads(result.stdout)
    except ValueError:
        return result.stdout


def _kubeconfig_files(kubeconfig: Path, namespace: str, folder: Path) -> str:
    """The value of KUBECONFIG: a file that sets the namespace of the current context, then the cluster's kubeconfig.

    Flags cannot do this: kubectl refuses them before the name of a plugin, and refuses ``--namespace`` for objects
    that name another namespace.
    """
    config = yaml_io.load(kubeconfig.read_text())
    name = config["current-context"]
    context = next(entry["context"] for entry in config["contexts"] if entry["name"] == name)
    entry = {"name": name, "context": {**context, "namespace": namespace} if namespace else context}
    (folder / "context").write_text(
        json.dumps({"apiVersion": "v1", "kind": "Config", "contexts": [entry]})
    )
    (folder / "cluster").symlink_to(kubeconfig.absolute())  # its own path may contain the separator
    return os.pathsep.join(str(folder / file) for file in ("context", "cluster"))


def _has_option(line: Sequence[str], options: Sequence[str]) -> bool:
    """Whether one of the options is given: ``-n NAME``, ``-nNAME``, ``--namespace NAME``, ``--namespace=NAME``."""
    for argument in line:
        if argument == "--":  # the rest belongs to another program
            break

        name = argument.partition("=")[0] if argument.startswith("--") else argument[:2]
        if name in options:
            return True
    return False


def _is_namespaced(client: Client, line: Sequence[str]) -> bool:
    """Whether a kubectl command needs a namespace. It does unless its verb or its kind is known to
    have none.
    """
    if not line or line[0] in WITHOUT_NAMESPACE:
        return False

    kind = next((argument for argument in line[1:] if not argument.startswith("-")), "")
    try:
        return resolve(client, kind.partition("/")[0].partition(",")[0]).namespaced
    except KindNotServed:
        return True
