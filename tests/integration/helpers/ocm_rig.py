"""The controllers and agents of Open Cluster Management as processes next to a hub and two members."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from pytest_k8sha.clusters.providers.local.certs import Authority, write
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.federation.engines import take
from pytest_k8sha.systems.ocm.lint_rules import CLUSTER, WORK
from tests.integration.helpers import federation_rig
from tests.integration.helpers.federation_rig import (
    MEMBERS,
    Fleet,
    encoded,
    free_port,
    obj,
    open_crd,
    real_crds,
)
from tests.third_party import program

LEASE_SECONDS = 4
"""A cluster is lost after five of these. The default is 60."""
WEBHOOKS = {
    "registration": (CLUSTER, "v1beta2", "managedclustersetbinding"),
    "work": (WORK, "v1", "manifestwork"),
}


class Ocm:
    """Each member registers with a certificate signing request, and then has only the rights that the hub grants."""

    def __init__(self, fleet: Fleet, crds: list[Object]) -> None:
        self.fleet, self.hub = fleet, fleet.hub
        self.hub.await_kinds(
            self.hub.apply([*crds, open_crd(CLUSTER, "AddOnPlacementScore", "Namespaced")]), 180
        )
        self.clusters = self.hub.resource(f"{CLUSTER}/v1", "ManagedCluster")
        self._serve("hub", "registration", "controller")
        self._serve("hub", "placement", "controller")
        self._serve("hub", "work", "manager", "--feature-gates=ManifestWorkReplicaSet=true")
        applied = open_crd(WORK, "AppliedManifestWork", "Cluster")
        applied["spec"]["versions"][0]["name"] = "v1"
        for name in MEMBERS:
            member = fleet.clusters[name]
            member.await_kinds(
                member.apply([applied, open_crd(CLUSTER, "ClusterClaim", "Cluster")])
            )
            member.apply([obj("v1", "Namespace", "open-cluster-management-agent")])
            self._folder(name).mkdir()
            self.start_registration_agent(name)
        for name in MEMBERS:
            self._accept(name)
        for name in MEMBERS:
            eventually(
                (self._folder(name) / "tls.crt").exists,
                what=f"{name} has its certificate",
                timeout=120,
            )
            self.await_available(name, "True")
            self.start_work_agent(name)

    def _folder(self, member: str) -> Path:
        return self.fleet.home.base / f"{member}-hub-kubeconfig"

    def _start(self, name: str, cluster: str, component: str, *arguments: str) -> None:
        """The proxy for other hosts is a closed port of this machine."""
        base = self.fleet.home.base
        env = {
            "HOME": str(base),
            "TMPDIR": str(base),
            "KUBECONFIG": str(self.fleet.clusters[cluster].state.kubeconfig),
        }
        env |= dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY"), "127.0.0.1:1")
        self.fleet.stop(name)
        argv = [program(f"ocm-{component}"), *arguments]
        self.fleet.programs[name] = processes.start(
            argv, log=base / f"{name}.log", env=env, die_with_parent=True
        )

    def _serve(self, cluster: str, component: str, *arguments: str) -> None:
        """Without leader election, so that the process outlives an outage of the hub; a kubelet would restart it."""
        options = [
            f"--kubeconfig={self.fleet.clusters[cluster].state.kubeconfig}",
            f"--listen=127.0.0.1:{free_port()}",
        ]
        options += ["--namespace=default", "--disable-leader-election"]
        self._start(f"{cluster}-{component}", cluster, component, *arguments, *options)

    def start_registration_agent(self, name: str) -> None:
        options = [
            f"--bootstrap-kubeconfig={self.hub.state.kubeconfig}",
            f"--hub-kubeconfig-dir={self._folder(name)}",
        ]
        self._serve(
            name,
            "registration",
            "agent",
            f"--spoke-cluster-name={name}",
            f"--agent-id={name}",
            *options,
        )

    def start_work_agent(self, name: str) -> None:
        options = [
            f"--workload-source-config={self._folder(name) / 'kubeconfig'}",
            "--status-sync-interval=2s",
        ]
        self._serve(
            name, "work", "agent", f"--spoke-cluster-name={name}", f"--agent-id={name}", *options
        )

    def _accept(self, name: str) -> None:
        """Does what `clusteradm accept` does."""
        requests = self.hub.resource("certificates.k8s.io/v1", "CertificateSigningRequest")
        request, *_ = eventually(
            lambda: [item for item in requests.list() if name_of(item).startswith(name)],
            what=f"{name} asks for a certificate",
            timeout=180,
        )
        request["status"] = {"conditions": [{"type": "Approved", "status": "True"}]}
        path = (
            f"/apis/certificates.k8s.io/v1/certificatesigningrequests/{name_of(request)}/approval"
        )
        self.hub.client.request("PUT", path, body=request)
        eventually(lambda: self.clusters.find(name), what=f"{name} has registered", timeout=120)
        self.clusters.patch(
            name, {"spec": {"hubAcceptsClient": True, "leaseDurationSeconds": LEASE_SECONDS}}
        )

    def await_available(self, name: str, status: str) -> None:
        """Also waits for the taint that belongs to the status."""
        eventually(
            lambda: self.clusters.get(name),
            what=f"the availability of {name} is {status}",
            accept=lambda cluster: (
                condition(cluster, "ManagedClusterConditionAvailable").get("status") == status
                and bool(cluster["spec"].get("taints")) == (status != "True")
            ),
            describe=lambda cluster: json.dumps(
                [cluster["spec"].get("taints"), cluster.get("status")]
            ),
            timeout=180,
        )

    @contextmanager
    def webhooks(self) -> Iterator[None]:
        """They listen on every interface, and no flag changes that."""
        base, authority, webhooks = self.fleet.home.base, Authority.create("ocm-ca"), []
        write(base, "tls", authority.issue("ocm", hosts=("127.0.0.1",)))
        for component, (group, version, kind) in WEBHOOKS.items():
            port = free_port()
            options = (
                f"--port={port}",
                f"--certdir={base}",
                "--metrics-port=0",
                "--health-probe-port=0",
            )
            self._start(f"{component}-webhook", "hub", component, "webhook-server", *options)
            url = f"https://127.0.0.1:{port}/validate-{group.replace('.', '-')}-{version}-{kind}"
            rule = {
                "apiGroups": [group],
                "apiVersions": [version],
                "resources": [f"{kind}s"],
                "operations": ["CREATE"],
            }
            webhook = {"name": f"{kind}.{group}", "rules": [rule], "sideEffects": "None"}
            client = {"url": url, "caBundle": encoded(authority.pair.cert)}
            webhooks.append(webhook | {"clientConfig": client, "admissionReviewVersions": ["v1"]})
        objects = [
            obj(
                "admissionregistration.k8s.io/v1",
                "ValidatingWebhookConfiguration",
                "ocm",
                webhooks=webhooks,
            )
        ]
        self.hub.apply(objects)
        try:
            yield
        finally:
            take(self.hub, objects)
            for component in WEBHOOKS:
                self.fleet.stop(f"{component}-webhook")


@contextmanager
def installation(base: Path) -> Iterator[Ocm]:
    """Skips the test before a cluster starts if a program or the CRDs are missing."""
    for component in ("registration", "placement", "work"):
        program(f"ocm-{component}")
    crds = real_crds("ocm")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            federation_rig, "HUB_CONTROLLERS", f"{federation_rig.HUB_CONTROLLERS},csrsigning"
        )
        with federation_rig.kept_fleet(base) as fleet:
            yield Ocm(fleet, crds)
