"""Capsule, HNC and Polaris as processes of this machine, with their webhooks registered on a local control plane."""

from __future__ import annotations

import base64
import ctypes
import os
import signal
import socket
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.certs import Authority, write
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import Run, nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.admission.admission_rules import API
from pytest_k8sha.models.tenants.tenancy_models.registry import Models
from pytest_k8sha.models.tenants.tenant import Tenant
from pytest_k8sha.plugin.fixture_support import inline_checks
from pytest_k8sha.results import load
from pytest_k8sha.results.model import Result
from pytest_k8sha.systems import capsule, hnc, polaris
from tests import detection
from tests.conftest import KeptCluster, kept
from tests.integration.helpers.commands import Home
from tests.third_party import data

MODELS = Models()
PORT = 9443
WRITES, ALL = ["CREATE", "UPDATE"], ["CREATE", "UPDATE", "DELETE"]
_CLONE_NEWNET = 0x40000000


@contextmanager
def loopback_only() -> Iterator[None]:
    """Moves this thread, and what it starts, to a network of its own. None of them can bind its webhook to one
    address, and Capsule's health port is fixed."""
    libc = ctypes.CDLL(None, use_errno=True)
    with Path("/proc/thread-self/ns/net").open() as original:
        if libc.unshare(_CLONE_NEWNET):
            pytest.skip(
                f"not run: cannot create a network namespace: {os.strerror(ctypes.get_errno())}"
            )
        try:
            processes.run(["ip", "link", "set", "lo", "up"], timeout=30)
            yield
        finally:
            assert libc.setns(original.fileno(), _CLONE_NEWNET) == 0


@dataclass
class Rig:
    """A control plane on which an operator runs."""

    cluster: Cluster
    local: KeptCluster
    folder: Path

    def run(self, tenants: str, *arguments: str) -> dict[str, Result]:
        """Returns the results of `k8sha run` by check id. ``tenants`` is the value of ``tenants=``."""
        home, out = Home(self.folder / "user"), self.folder / nonce("out")
        command = ["run", "--cluster", f"local=local,tenants={tenants}", "--out", out, *arguments]
        done = home.run(*command, **self.local.env)
        assert (out / "record.jsonl").exists(), done.stdout + done.stderr
        (out / "output").write_text(done.stdout + done.stderr)
        assert "left behind" not in done.stdout + done.stderr
        return {result.name: result for result in load([out / "record.jsonl"]).results}

    def tenant(self, model: str, template: Path, mutant: Mutant | None = None) -> Tenant:
        """Creates a tenant from a template, with the changes of a mutant."""
        if mutant:
            files = [path for path in sorted(template.iterdir()) if path.name != "tenant.yaml"]
            objects = mutant.changed(manifests.load(files, {"tenant": "${tenant}"}))
            description, template = (
                (template / "tenant.yaml").read_text(),
                self.folder / nonce("template"),
            )
            template.mkdir()
            (template / "tenant.yaml").write_text(description)
            (template / "objects.yaml").write_text(yaml.safe_dump_all(objects))
        (order,) = MODELS.prepare(
            [TenantSpec.model_validate({"model": model, "template": template})]
        )
        return MODELS.create(self.cluster, order)

    def judge(self, check: str, tenant: Tenant) -> Judge:
        judge = Judge()
        self.cluster.snapshot.forget()
        inline_checks.find(check).function(judge=judge, cluster=self.cluster, tenants=[tenant])
        measures = "".join(
            f"; {measure.name}: {measure.value} {measure.unit}" for measure in judge.measures
        )
        print(f"{check}: {': '.join(judge.conclude())}{measures}")  # noqa: T201
        return judge

    def assert_detected(self, mutant: Mutant, tenant: Tenant) -> None:
        detection.assert_detected(
            mutant, {check: self.judge(check, tenant) for check in mutant.checks}
        )


@contextmanager
def control_plane(folder: Path) -> Iterator[Rig]:
    with kept(folder / "kept") as local:
        (folder / "private").mkdir(mode=0o700)
        run = Run("r-operators", "test", 2**31)
        yield Rig(
            Cluster(
                local.state, LocalProvider(local.settings), run=run, private=folder / "private"
            ),
            local,
            folder,
        )


def _hook(
    path: str, operations: list[str], resources: str, group: str = "*", **fields: Any
) -> Object:
    rule = {
        "apiGroups": [group],
        "apiVersions": ["*"],
        "operations": operations,
        "resources": resources.split(),
    }
    name = f"{path.strip('/').replace('/', '-')}.tests.k8sha.dev"
    common = {
        "admissionReviewVersions": ["v1"],
        "sideEffects": "NoneOnDryRun",
        "timeoutSeconds": 30,
    }
    scope = {"scope": "Namespaced"} if resources.startswith("*") else {}
    return {
        "name": name,
        "path": path,
        "rules": [rule | scope],
        "failurePolicy": "Fail",
        **common,
        **fields,
    }


def _install(rig: Rig, name: str, schemaless: Sequence[tuple[str, str]] = ()) -> str:
    """Installs the CRDs and the namespace of an operator, and returns the CA bundle of its serving certificate."""
    crds = [
        crd
        for crd in yaml.load_all(data(f"crds/{name}.yaml").read_text(), yaml_io.FastLoader)
        if crd
    ]
    for kind, scope in schemaless:
        group, plural = (
            crds[0]["spec"]["group"],
            kind.lower() + ("es" if kind.endswith("s") else "s"),
        )
        schema = {
            "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        }
        version = {
            "name": "v1beta2",
            "served": True,
            "storage": True,
            "subresources": {"status": {}},
            "schema": schema,
        }
        spec = {
            "group": group,
            "scope": scope,
            "names": {"kind": kind, "plural": plural},
            "versions": [version],
        }
        crds.append({**crds[0], "metadata": {"name": f"{plural}.{group}"}, "spec": spec})
    rig.cluster.await_kinds(rig.cluster.apply(crds), 180)
    rig.cluster.resource("v1", "Namespace").create({"metadata": {"name": f"{name}-system"}})
    return _serving_certificate(rig, name)


def _serving_certificate(rig: Rig, name: str) -> str:
    authority, certificates = (
        Authority.create("operator-ca"),
        rig.folder / "k8s-webhook-server" / "serving-certs",
    )
    certificates.mkdir(parents=True, exist_ok=True)
    write(certificates, "tls", authority.issue(name, hosts=("127.0.0.1",)))
    return base64.b64encode(authority.pair.cert.encode()).decode()


@contextmanager
def _running(rig: Rig, name: str, argv: list[str], **env: str) -> Iterator[None]:
    """Runs an operator under the name of its service account, by which its webhooks recognize it."""
    issuer, folder = rig.cluster.provider.issuer(rig.cluster.state), rig.folder
    assert issuer is not None
    groups = ("system:masters", "system:serviceaccounts", f"system:serviceaccounts:{name}-system")
    pair = issuer.issue(f"system:serviceaccount:{name}-system:{name}", groups)
    config = yaml.safe_load(rig.local.kubeconfig.read_text())
    for user in config["users"]:
        encoded = (base64.b64encode(text.encode()).decode() for text in pair)
        user["user"] = dict(
            zip(("client-certificate-data", "client-key-data"), encoded, strict=True)
        )
    (folder / "kubeconfig").write_text(yaml.safe_dump(config))
    env |= {"HOME": str(folder), "TMPDIR": str(folder), "KUBECONFIG": str(folder / "kubeconfig")}
    process = processes.start(argv, log=folder / "log", env=env, die_with_parent=True)

    def serves() -> bool:
        if process.code is not None:
            pytest.fail((folder / "log").read_text()[-3000:])
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", PORT)) == 0

    try:
        eventually(serves, what=f"{name} serves its webhooks", timeout=180)
        yield
        assert process.code is None, (folder / "log").read_text()[-3000:]
    finally:
        process.signal(signal.SIGKILL)
        process.wait(30)


def _has(key: str) -> Object:
    return {"matchExpressions": [{"key": key, "operator": "Exists"}]}


@contextmanager
def capsule_running(rig: Rig, program: Path) -> Iterator[None]:
    """Capsule registers the webhooks that its configuration lists. The test data lacks five of its CRDs."""
    missing = [(kind, "Cluster") for kind in ("GlobalResourceQuota", "GlobalCustomQuota")]
    missing += [(kind, "Namespaced") for kind in ("CustomQuota", "QuantityLedger", "RuleStatus")]
    client = {"url": f"https://127.0.0.1:{PORT}", "caBundle": _install(rig, "capsule", missing)}
    of_tenants: Object = {"namespaceSelector": _has("capsule.clastix.io/tenant")}
    managed = {"matchLabels": {"projectcapsule.dev/managed-by": "controller"}}
    validating = [
        _hook(
            "/namespaces/validating", ALL, "namespaces namespaces/status namespaces/finalize", ""
        ),
        _hook("/tenants/validating", ALL, "tenants", capsule.GROUP),
        _hook("/generic/managed", ALL, "*", objectSelector=managed),
        _hook("/global-resource-quotas/calculations", WRITES, "*/*", **of_tenants),
        _hook("/pods/validating", WRITES, "pods pods/ephemeralcontainers", "", **of_tenants),
        _hook("/services/validating", WRITES, "services", "", **of_tenants),
        _hook("/ingresses/validating", WRITES, "ingresses", "networking.k8s.io", **of_tenants),
        _hook(
            "/persistentvolumeclaims/validating", WRITES, "persistentvolumeclaims", "", **of_tenants
        ),
    ]
    mutating = [
        _hook("/namespaces/mutating", WRITES, "namespaces", ""),
        _hook("/tenants/mutating", WRITES, "tenants", capsule.GROUP),
    ]
    admission = {
        "validating": {"name": "capsule", "client": client, "webhooks": validating},
        "mutating": {"name": "capsule", "client": client, "webhooks": mutating},
    }
    spec = {"users": [{"kind": "Group", "name": "projectcapsule.dev"}], "admission": admission}
    rig.cluster.resource(capsule.API_VERSION, "CapsuleConfiguration").create(
        {"metadata": {"name": "default"}, "spec": spec}
    )
    flags = [
        "--metrics-addr=0",
        f"--webhook-cert-path={rig.folder}/k8s-webhook-server/serving-certs",
        "--workers=4",
    ]
    flags += ["--client-connection-qps=200", "--client-connection-burst=300"]
    with _running(
        rig,
        "capsule",
        [str(program), *flags],
        NAMESPACE="capsule-system",
        SERVICE_ACCOUNT="capsule",
    ):
        for kind in ("ValidatingWebhookConfiguration", "MutatingWebhookConfiguration"):
            eventually(
                rig.cluster.resource(API, kind).list,
                what=f"Capsule has created its {kind}",
                timeout=120,
            )
        bindings = rig.cluster.resource("rbac.authorization.k8s.io/v1", "ClusterRoleBinding")
        eventually(
            lambda: bindings.get("capsule-namespace-provisioner").get("subjects"), timeout=120
        )
        yield


@contextmanager
def hnc_running(rig: Rig, program: Path) -> Iterator[None]:
    """HNC exports its metrics to Stackdriver unless that is switched off."""
    bundle, prefix = _install(rig, "hnc"), "/validate-hnc-x-k8s-io-v1alpha2-"
    included = {"matchLabels": {"hnc.x-k8s.io/included-namespace": "true"}}
    hooks = {
        "ValidatingWebhookConfiguration": [
            _hook("/validate-objects", ALL, "*", namespaceSelector=included),
            _hook("/validate-v1-namespace", ALL, "namespaces", ""),
            _hook(f"{prefix}subnamespaceanchors", ALL, "subnamespaceanchors", hnc.GROUP),
            _hook(f"{prefix}hierarchyconfigurations", WRITES, "hierarchyconfigurations", hnc.GROUP),
            _hook(f"{prefix}resourcequotasstatus", ["UPDATE"], "resourcequotas/status", ""),
        ],
        "MutatingWebhookConfiguration": [_hook("/mutate-namespace", WRITES, "namespaces", "")],
    }
    resources = [
        {"group": "networking.k8s.io", "resource": "networkpolicies"},
        {"resource": "limitranges"},
    ]
    configurations = rig.cluster.resource(hnc.API_VERSION, "HNCConfiguration")
    configurations.create({"metadata": {"name": "config"}, "spec": {"resources": resources}})
    flags = [
        "--enable-stackdriver=false",
        "--metrics-addr=0",
        "--health-probe-bind-address=127.0.0.1:0",
        "--enable-hrq",
    ]
    flags += [f"--webhook-server-port={PORT}", "--max-reconciles=4"]
    flags += [
        f"--excluded-namespace={name}"
        for name in ("kube-system", "kube-public", "kube-node-lease", "hnc-system")
    ]
    with _running(rig, "hnc", [str(program), *flags]):
        eventually(
            lambda: configurations.get("config").get("status"),
            what="HNC has read its configuration",
            timeout=120,
        )
        for kind, webhooks in hooks.items():
            for webhook in webhooks:
                webhook["clientConfig"] = {
                    "url": f"https://127.0.0.1:{PORT}{webhook.pop('path')}",
                    "caBundle": bundle,
                }
            rig.cluster.resource(API, kind).create(
                {"metadata": {"name": "hnc"}, "webhooks": webhooks}
            )
        yield


@contextmanager
def polaris_running(rig: Rig, program: Path, *flags: str) -> Iterator[None]:
    """The webhook sends nothing to Fairwinds Insights; its address is a closed port nevertheless."""
    client = {
        "url": f"https://127.0.0.1:{PORT}/validate",
        "caBundle": _serving_certificate(rig, "polaris"),
    }
    registration = manifests.load([polaris.SYSTEM.fixtures / "good.yaml"])[-1]
    registration["webhooks"][0] |= {
        "clientConfig": client,
        "namespaceSelector": {},
        "timeoutSeconds": 30,
    }
    rig.cluster.apply([registration])
    argv = [
        str(program),
        "webhook",
        f"--port={PORT}",
        f"--cert-dir={rig.folder}/k8s-webhook-server/serving-certs",
    ]
    with _running(rig, "polaris", [*argv, "--insights-host=http://127.0.0.1:1", *flags]):
        yield
