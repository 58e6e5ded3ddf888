"""Kyverno and Gatekeeper as processes of this machine that answer the webhooks of a local cluster."""

from __future__ import annotations

import base64
import os
import re
import signal
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.local.certs import Authority, write
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.runtime import descriptors, processes
from pytest_k8sha.models.admission.admission_rules import API
from tests.boundary.sitecustomize import is_inside

ROOT = Path(__file__).parents[3]
CANNOT = 75
"""The exit code of ``ci/install/policy-engine`` on a machine that does not provide the engine."""

SCHEMA = re.compile(
    r"^    schema:\n(?:      .*\n|\n)+(?:    selectableFields:\n(?:    - .*\n)+)?", re.MULTILINE
)
ANY_OBJECT = (
    "    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}\n"
)
USED = re.compile(
    r"^  name: (clusterpolicies|constrainttemplates|expansiontemplate)\.", re.MULTILINE
)
"""The kinds that the tests write. The others lose their schemas, megabytes that the API server would compile."""


def provided(engine: str) -> Path:
    """The engine's program. Skips the tests where this machine has none, with the reason."""
    done = processes.run(
        [ROOT / "ci" / "install" / "policy-engine", engine],
        timeout=3600,
        check=False,
        env=dict(os.environ),
    )
    if done.code == CANNOT:
        pytest.skip(f"not run: {done.stderr.strip()[-500:]}")
    assert done.code == 0, done.stderr
    return Path(done.stdout.strip()) / engine


def _installation(program: Path) -> list[Object]:
    texts = (f"{text}\n" for text in program.with_name("install.yaml").read_text().split("\n---\n"))
    objects = (
        yaml.load(text if USED.search(text) else SCHEMA.sub(ANY_OBJECT, text), yaml.CSafeLoader)
        for text in texts
    )
    return [obj for obj in objects if obj]


def _free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


def _kyverno(port: int) -> tuple[list[str], dict[str, str]]:
    """Kyverno makes its certificate and registers its webhooks by itself."""
    account = "system:serviceaccount:kyverno:kyverno"
    flags = [
        f"--serverIP=127.0.0.1:{port}",
        "--webhookServerHost=127.0.0.1",
        f"--webhookServerPort={port}",
        "--webhookTimeout=30",
        "--caSecretName=kyverno-ca",
        "--tlsSecretName=kyverno-tls",
        f"--backgroundServiceAccountName={account}-background-controller",
        "--admissionReports=false",
        "--disableMetrics",
        "--controllerRuntimeMetricsAddress=0",
    ]
    names = ("KYVERNO_SERVICEACCOUNT_NAME", "KYVERNO_DEPLOYMENT", "KYVERNO_POD_NAME")
    env = {
        "KYVERNO_NAMESPACE": "kyverno",
        "INIT_CONFIG": "kyverno",
        "METRICS_CONFIG": "kyverno-metrics",
    }
    return flags, env | dict.fromkeys(names, "kyverno-admission-controller")


def _gatekeeper(port: int, folder: Path, trap: str) -> tuple[list[str], dict[str, str]]:
    flags = [
        "--host=127.0.0.1",
        f"--port={port}",
        f"--cert-dir={folder}",
        "--disable-cert-rotation",
        "--debug-use-fake-pod",
        "--health-addr=127.0.0.1:0",
        "--disable-opa-builtin=http.send",
        "--enable-external-data=false",
        *(f"--operation={operation}" for operation in ("webhook", "status", "generate")),
        # Metrics cannot be switched off, and the default exporter listens on every address. This one never sends.
        *(
            "--metrics-backend=opentelemetry",
            f"--otlp-endpoint={trap}",
            "--otlp-metric-interval=24h",
        ),
    ]
    return flags, {"POD_NAMESPACE": "gatekeeper-system", "POD_NAME": "gatekeeper"}


@contextmanager
def running(program: Path, cluster: Cluster, folder: Path) -> Iterator[list[Object]]:
    """Installs and starts an engine; yields the validating webhooks of its manifest, directed at it and not applied.

    Its proxy for all other hosts is a socket that never answers. The block fails if the engine has dialled that socket,
    or has a connection to another machine.
    """
    objects, port, authority = _installation(program), _free_port(), Authority.create("engine-ca")
    for kind in (
        "Namespace",
        "CustomResourceDefinition",
        "ConfigMap",
        "ClusterRole",
        "ClusterRoleBinding",
    ):
        for obj in (obj for obj in objects if obj["kind"] == kind):
            cluster.resource(obj["apiVersion"], kind).create(obj)
    cluster.await_kinds([obj for obj in objects if obj["kind"] == "CustomResourceDefinition"], 180)
    write(folder, "tls", authority.issue("engine", hosts=("127.0.0.1",)))
    configurations = [obj for obj in objects if obj["kind"] == "ValidatingWebhookConfiguration"]
    for webhook in (
        webhook for configuration in configurations for webhook in configuration["webhooks"]
    ):
        url = f"https://127.0.0.1:{port}{webhook['clientConfig']['service']['path']}"
        webhook["clientConfig"] = {
            "url": url,
            "caBundle": base64.b64encode(authority.pair.cert.encode()).decode(),
        }
        webhook["timeoutSeconds"] = 30
    with socket.create_server(("127.0.0.1", 0)) as trap:
        address = f"127.0.0.1:{trap.getsockname()[1]}"
        flags, env = (
            _kyverno(port) if program.name == "kyverno" else _gatekeeper(port, folder, address)
        )
        env |= dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY", "GCE_METADATA_HOST"), address)
        env |= {
            "HOME": str(folder),
            "KUBECONFIG": cluster.state.kubeconfig,
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        argv = [str(program), f"--kubeconfig={cluster.state.kubeconfig}", *flags]
        process = processes.start(argv, log=folder / "log", env=env, die_with_parent=True)
        try:
            yield configurations
            assert process.code is None, (folder / "log").read_text()[-2000:]
            peers = {
                connection.raddr.ip
                for connection in psutil.Process(process.pid).net_connections()
                if connection.raddr
            }
            assert all(map(is_inside, peers)), peers
            assert not descriptors.readable([trap], 0), (
                f"{program.name} tried to reach another host"
            )
        finally:
            process.signal(signal.SIGKILL)
            process.wait(30)
            for kind in ("ValidatingWebhookConfiguration", "MutatingWebhookConfiguration"):
                for configuration in cluster.resource(API, kind).list():
                    cluster.resource(API, kind).delete(configuration["metadata"]["name"])
