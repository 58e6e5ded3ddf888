"""Credential plugins: the programs of a kubeconfig's ``exec``, run as client-go does
(``plugin/pkg/client/auth/exec``)."""

from __future__ import annotations

import json
import os
import shutil
import sys
from base64 import b64encode
from collections.abc import Callable, Mapping
from math import inf
from pathlib import Path
from typing import Any

from pytest_k8sha.clusters.kube.auth import kuberc
from pytest_k8sha.clusters.kube.auth.credential_source import Credential
from pytest_k8sha.core.errors import EnvironmentFailure, ProgramFailed, ProgramUnavailable
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.network import api_only
from pytest_k8sha.core.runtime import processes

TIMEOUT = 120.0
"""Seconds for a plugin, which may wait for the user to log in."""

CLUSTER_EXTENSION = "client.authentication.k8s.io/exec"


@api_only.exempt()  # without the login, there is no API
def run(plugin: Mapping[str, Any], cluster: Mapping[str, Any] | None) -> Credential:
    """Runs the plugin, and passes ``cluster`` as its cluster information. Raises `EnvironmentFailure`."""
    command = str(plugin["command"])
    shown = 0

    def refused(
        problem: str, remedy: str = "log in again, or check the plugin"
    ) -> EnvironmentFailure:
        return EnvironmentFailure(f"the plugin {command} {problem}", remedy=remedy)

    def show(stderr: str) -> None:
        """Shows what the plugin writes while it waits, such as the address of a login."""
        nonlocal shown
        sys.stderr.write(stderr[shown:])
        sys.stderr.flush()
        shown = len(stderr)

    mode = plugin.get("interactiveMode")
    terminal = os.isatty(0)
    if mode == "Always" and not terminal:
        raise refused(
            "requires a terminal (interactiveMode: Always)",
            "use a non-interactive login, such as a token",
        )

    interactive = terminal and mode != "Never"
    program = shutil.which(command)  # use our PATH, not one that the plugin's env sets
    hint = plugin.get("installHint") or f"install {command}"
    if program is None:
        raise refused("is not executable" if Path(command).is_file() else "is not installed", hint)

    kuberc.require_allowed(command, program)

    spec = {"interactive": interactive} | ({"cluster": cluster} if cluster else {})
    info = {"apiVersion": plugin["apiVersion"], "kind": "ExecCredential", "spec": spec}
    variables = {entry["name"]: str(entry.get("value") or "") for entry in plugin.get("env") or []}
    try:
        output = processes.run(
            [program, *map(str, plugin.get("args") or [])],
            timeout=TIMEOUT,
            env={**os.environ, **variables, "KUBERNETES_EXEC_INFO": json.dumps(info)},
            whole=not interactive,
            terminal=interactive,
            check=False,
            watch=show,
        )
    except ProgramUnavailable as error:
        raise refused(f"cannot be started ({error.problem})", hint) from error
    except ProgramFailed as error:
        raise refused(
            f"did not respond within {TIMEOUT:g} s: it may be waiting for a login"
        ) from error

    if output.code:
        raise refused(
            f"exited with code {output.code}: {output.stderr.strip()[-500:] or 'no error output'}"
        )

    return _parsed(output.stdout, plugin["apiVersion"], refused)


def _parsed(text: str, version: str, refused: Callable[[str], EnvironmentFailure]) -> Credential:
    try:
        answer = json.loads(text)
        status = answer["status"]
        actual, token = answer.get("apiVersion"), status.get("token") or ""
        certificate, key = (
            status.get("clientCertificateData") or "",
            status.get("clientKeyData") or "",
        )
        ends = status.get("expirationTimestamp")
        expires = seconds_of(ends) if ends else inf
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise refused("did not print an ExecCredential with a status") from error

    if actual != version:
        raise refused(f"returned apiVersion {actual}, but the kubeconfig specifies {version}")
    if bool(certificate) != bool(key) or not (token or key):
        raise refused("returned neither a token nor a certificate with its key")

    return Credential(f"Bearer {token}" if token else "", certificate, key, expires)


def cluster_info(cluster: Mapping[str, Any]) -> dict[str, Any]:
    """The cluster as ``ExecCredential`` names its fields."""
    authority = cluster.get("certificate-authority-data")
    if not authority and cluster.get("certificate-authority"):
        authority = b64encode(Path(cluster["certificate-authority"]).read_bytes()).decode()

    extensions = {
        entry.get("name"): entry.get("extension") for entry in cluster.get("extensions") or []
    }
    names = (
        "server",
        "tls-server-name",
        "insecure-skip-tls-verify",
        "proxy-url",
        "disable-compression",
    )
    fields = {name: cluster.get(name) for name in names} | {"certificate-authority-data": authority}
    return {name: value for name, value in fields.items() if value} | {
        "config": extensions.get(CLUSTER_EXTENSION)
    }
