"""Kamaji's manager and webhooks on kind, with control planes as pods and an etcd that authenticates its users.

The tests need ``kamaji`` on PATH, and its Helm chart in the folder ``kamaji.chart`` beside it.
"""

from __future__ import annotations

import base64
import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Change, Mutant
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.clusters.providers.kind.options import KindOptions
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import Object, name_of, value_at
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.core.wait import eventually, parallel_map
from pytest_k8sha.models.tenants.guests.model import Guest
from pytest_k8sha.models.tenants.guests.session import opened
from pytest_k8sha.systems.kamaji import SYSTEM
from tests import detection, third_party
from tests.integration.helpers.guest_hosts import Host, linted, problems
from tests.kind import kind_clusters
from tests.kind.kind_clusters import Images

API, NAMESPACE = "kamaji.clastix.io/v1alpha1", "kamaji-system"
MUTANTS = list(mutants.load([SYSTEM.fixtures / "mutants" / "guests"]).values())
SHARED = Authority.create("shared").pair
ASLEEP = ("TenantControlPlane beta/beta", "not evaluated")
TIMEOUT = 400
INSTALLATION = """
apiVersion: v1
kind: Namespace
metadata: {name: kamaji-system}
---
# Kamaji asks for the image of the API server to be pulled at each start. The node has it.
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata: {name: never-pull}
spec:
  reinvocationPolicy: Never
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}
  mutations:
  - patchType: ApplyConfiguration
    applyConfiguration:
      expression: >-
        Object{spec: Object.spec{containers: object.spec.containers.map(c,
        Object.spec.containers{name: c.name, imagePullPolicy: "Never"})}}
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: {name: never-pull}
spec: {policyName: never-pull}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: kamaji}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: default, namespace: kamaji-system}]
---
apiVersion: v1
kind: Secret
metadata: {name: certificates}
stringData: {ca.crt: "${ca_cert}", ca.key: "${ca_key}", tls.crt: "${cert}", tls.key: "${key}"}
---
apiVersion: v1
kind: Service
metadata: {name: etcd}
spec: {selector: {app: etcd}, ports: [{port: 2379}]}
---
apiVersion: v1
kind: Service
metadata: {name: kamaji}
spec: {selector: {app: kamaji}, ports: [{port: 443, targetPort: 9443}]}
---
apiVersion: kamaji.clastix.io/v1alpha1
kind: DataStore
metadata: {name: default}
spec:
  driver: etcd
  endpoints: ["etcd.kamaji-system.svc:2379"]
  tlsConfig:
    certificateAuthority:
      certificate: {secretReference: {name: certificates, namespace: kamaji-system, keyPath: ca.crt}}
      privateKey: {secretReference: {name: certificates, namespace: kamaji-system, keyPath: ca.key}}
    clientCertificate:
      certificate: {secretReference: {name: certificates, namespace: kamaji-system, keyPath: tls.crt}}
      privateKey: {secretReference: {name: certificates, namespace: kamaji-system, keyPath: tls.key}}
"""
CERTIFICATES = "/tmp/k8s-webhook-server/serving-certs"  # noqa: S108 - in the pods
ETCD = f"""etcd --data-dir=/data --unsafe-no-fsync --client-cert-auth --trusted-ca-file={CERTIFICATES}/ca.crt
--cert-file={CERTIFICATES}/tls.crt --key-file={CERTIFICATES}/tls.key
--listen-client-urls=https://0.0.0.0:2379 --advertise-client-urls=https://etcd:2379"""
MANAGER = """/programs/kamaji manager --disable-telemetry --metrics-bind-address=0 --health-probe-bind-address=0
--leader-elect=false --datastore=default --pod-namespace=kamaji-system --serviceaccount-name=default
--webhook-service-name=kamaji --max-concurrent-tcp-reconciles=2 --tmp-directory=/tmp/kamaji"""


def pod(name: str, image: str, command: str, port: int, folder: str) -> Object:
    mounts = [
        {"name": "certificates", "mountPath": CERTIFICATES},
        {"name": "node", "mountPath": folder},
    ]
    volumes = [
        {"name": "certificates", "secret": {"secretName": "certificates"}},
        {
            "name": "node",
            "hostPath": {"path": f"/var/lib/k8sha-{name}", "type": "DirectoryOrCreate"},
        },
    ]
    container = {
        "name": name,
        "image": image,
        "imagePullPolicy": "Never",
        "command": command.split(),
    }
    container |= {
        "volumeMounts": mounts,
        "readinessProbe": {"tcpSocket": {"port": port}, "periodSeconds": 2},
    }
    spec = {"containers": [container], "volumes": volumes, "terminationGracePeriodSeconds": 1}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"app": name}},
        "spec": spec,
    }


def install(cluster: Cluster, engine: Engine, images: Images, program: Path) -> None:
    chart, pods = program.with_name("kamaji.chart"), cluster.resource("v1", "Pod")
    (node,) = kind_clusters.containers(engine, cluster.state.details["cluster"])
    engine.execute(node, "mkdir", "-p", "/var/lib/k8sha-kamaji")
    engine.run("cp", "-L", str(program), f"{node}:/var/lib/k8sha-kamaji/kamaji", timeout=300)
    authority = Authority.create("kamaji")
    pair = authority.issue(
        "root", hosts=("127.0.0.1", f"etcd.{NAMESPACE}.svc", f"kamaji.{NAMESPACE}.svc")
    )
    values = {
        "ca_cert": authority.pair.cert,
        "ca_key": authority.pair.key,
        "cert": pair.cert,
        "key": pair.key,
    }
    (manifest := cluster.private / "installation.yaml").write_text(INSTALLATION)
    cluster.apply([chart / "crds", manifest], NAMESPACE, **values)
    cluster.await_namespace(NAMESPACE)
    etcd = pods.list("kube-system", labels="component=etcd")[0]["spec"]["containers"][0]["image"]
    cluster.apply([pod("etcd", etcd, ETCD, 2379, "/data")], NAMESPACE)
    cluster.apply([pod("kamaji", images.shell, MANAGER, 9443, "/programs")], NAMESPACE)
    eventually(
        lambda: all(map(is_ready, pods.list(NAMESPACE))),
        what="Kamaji and etcd are ready",
        timeout=TIMEOUT,
    )
    etcdctl = ["etcdctl", "--endpoints=https://127.0.0.1:2379", f"--cacert={CERTIFICATES}/ca.crt"]
    etcdctl += [
        f"--cert={CERTIFICATES}/tls.crt",
        f"--key={CERTIFICATES}/tls.key",
        "--command-timeout=60s",
    ]
    kubectl = [
        "kubectl",
        "--kubeconfig=/etc/kubernetes/admin.conf",
        f"--namespace={NAMESPACE}",
        "exec",
        "etcd",
        "--",
    ]
    for command in ("user add root --no-password", "user grant-role root root", "auth enable"):
        engine.execute(node, *kubectl, *etcdctl, *command.split())
    for kind in ("Mutating", "Validating"):
        hooks = yaml.safe_load(
            (chart / "controller-gen" / f"{kind.lower()}-webhook.yaml").read_text()
        )
        for hook in hooks:
            hook["clientConfig"]["service"] |= {"name": "kamaji", "namespace": NAMESPACE}
            hook["clientConfig"]["caBundle"] = base64.b64encode(
                authority.pair.cert.encode()
            ).decode()
        configuration = {
            "metadata": {"name": "kamaji"},
            "webhooks": [h for h in hooks if "telemetry" not in h["name"]],
        }
        cluster.resource("admissionregistration.k8s.io/v1", f"{kind}WebhookConfiguration").create(
            configuration
        )


@pytest.fixture(scope="module")
def host(
    engine: Engine, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Host]:
    program, folder = third_party.program("kamaji"), tmp_path_factory.mktemp("kamaji")
    if not (program.with_name("kamaji.chart").is_dir() and images.rigged):
        pytest.skip(
            "not run: kamaji.chart is not beside the program, or this machine does not have the rig's images"
        )
    configuration = json.loads(KindOptions(nodes=1).configuration())
    configuration["featureGates"] = {"MutatingAdmissionPolicy": True}
    configuration["runtimeConfig"] = {"admissionregistration.k8s.io/v1beta1": "true"}
    (folder / "kind.yaml").write_text(json.dumps(configuration))
    if kept := os.environ.get(kind_clusters.KEPT):
        cluster = kind_clusters.opened(Path(kept))["east"]
        if not cluster.resource(
            "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration"
        ).find("kamaji"):
            install(cluster, engine, images, program)
        yield Host(cluster, folder)
        return
    with kind_clusters.fleet(folder, images.order("east", config=folder / "kind.yaml")) as fleet:
        install(fleet["east"], engine, images, program)
        yield Host(fleet["east"], folder)


def template(host: Host, *changes: Mutant, replicas: int = 1, store: str | None = None) -> Path:
    """Returns the default template with the node's version of Kubernetes, and with probes for a slow machine."""
    patient = {"timeoutSeconds": 20, "periodSeconds": 3, "failureThreshold": 200}
    probes = {
        "startup": patient,
        "liveness": patient,
        "readiness": {"timeoutSeconds": 10, "periodSeconds": 4},
    }
    flags = ["--leader-elect-lease-duration=120s", "--leader-elect-renew-deadline=100s"]
    deployment = {
        "replicas": replicas,
        "probes": probes,
        "extraArgs": {"controllerManager": flags, "scheduler": flags},
    }
    spec = {
        "controlPlane": {"deployment": deployment},
        "kubernetes": {"version": host.cluster.capabilities.version},
    }
    patch = [Change(kind="TenantControlPlane", patch={"spec": {**spec, "dataStore": store}})]
    rig = Mutant(title="for this machine", checks=["AVL-ALL-000"], patch=patch)
    return host.template(
        SYSTEM.fixtures / "template", [rig, *changes], certificate=SHARED.cert, key=SHARED.key
    )


def create(host: Host, folder: Path, *names: str) -> list[Guest]:
    return parallel_map(
        lambda name: host.create(model="kamaji", name=name, template=folder, timeout=TIMEOUT),
        names,
        workers=2,
    )


def await_status(guest: Guest, status: str) -> None:
    eventually(
        lambda: value_at(guest.model.find(guest), "status.kubernetesResources.version.status"),
        what=f"{guest} is {status}",
        accept=status.__eq__,
        describe=str,
        timeout=TIMEOUT,
    )


def change(guest: Guest, spec: Object, **options: Any) -> None:
    guest.cluster.resource(API, "TenantControlPlane").patch(
        guest.name, {"spec": spec}, guest.namespace, **options
    )


def stored(host: Host) -> list[Object]:
    return [
        obj
        for kind in ("DataStore", "TenantControlPlane")
        for obj in host.cluster.resource(API, kind).list()
    ]


@pytest.fixture(scope="module")
def guests(host: Host) -> Iterator[list[Guest]]:
    created = create(host, template(host, replicas=2), "alpha", "beta")
    for guest in created:
        await_status(guest, "Ready")
    yield created
    for guest in created:
        guest.model.delete(guest)


def test_healthy_guests_pass(host: Host, guests: list[Guest]) -> None:
    checks = ["TEN-GST-001", "TEN-GST-002", "TEN-KMJ-001", "AVL-KMJ-001", "TEN-ACC-001"]
    tenants = [
        {"model": "kamaji", "name": guest.name, "existing": True, "allowProbes": True}
        for guest in guests
    ]
    results = host.run(tenants, *checks)
    verdicts = {
        name: {finding.verdict for finding in result.findings} for name, result in results.items()
    }
    assert verdicts == {check: {"passed"} for check in checks}
    assert linted(stored(host)) == set()


def test_the_remedy_for_one_replica_works(host: Host, guests: list[Guest]) -> None:
    for guest in guests:
        change(guest, {"controlPlane": {"deployment": {"replicas": 1}}})
    assert ("TenantControlPlane alpha/alpha", "one-replica") in problems(host.judge("AVL-KMJ-001"))
    change(guests[1], {"controlPlane": {"deployment": {"replicas": 0}}})
    await_status(guests[1], "Sleeping")
    change(guests[0], {"controlPlane": {"deployment": {"replicas": 2}}})
    await_healthy(host)
    assert problems(host.judge("AVL-KMJ-001")) == {ASLEEP}


def await_healthy(host: Host) -> None:
    eventually(
        lambda: problems(host.judge("AVL-KMJ-001")),
        what="AVL-KMJ-001 passes",
        accept={ASLEEP}.issuperset,
        describe=str,
        timeout=TIMEOUT,
        interval=2.0,
    )


def test_blocked_writes_are_reported_as_such(host: Host, guests: list[Guest]) -> None:
    change(guests[0], {"writePermissions": {"blockCreation": True}})
    try:
        await_status(guests[0], "WriteLimited")
        assert ("TenantControlPlane alpha/alpha", "writes-blocked") in problems(
            host.judge("AVL-KMJ-001")
        )
    finally:
        change(guests[0], {"writePermissions": None})
    await_healthy(host)


def test_a_control_plane_without_its_etcd_fails_although_its_status_is_ready(
    host: Host, guests: list[Guest]
) -> None:
    """Kamaji connects to the DataStore before it copies the status of the Deployment."""
    pods, deployments = (
        host.cluster.resource("v1", "Pod"),
        host.cluster.resource("apps/v1", "Deployment"),
    )
    image = pods.get("etcd", NAMESPACE)["spec"]["containers"][0]["image"]
    pods.delete("etcd", NAMESPACE)
    try:
        eventually(
            lambda: not value_at(deployments.get("alpha", "alpha"), "status.readyReplicas"),
            what="no API server is ready",
            timeout=TIMEOUT,
        )
        await_status(guests[0], "Ready")
        assert ("TenantControlPlane alpha/alpha", "not-ready") in problems(
            host.judge("AVL-KMJ-001")
        )
    finally:
        eventually(
            lambda: not pods.find("etcd", NAMESPACE), what="etcd has stopped", timeout=TIMEOUT
        )
        host.cluster.apply([pod("etcd", image, ETCD, 2379, "/data")], NAMESPACE)
    await_healthy(host)
    change(guests[0], {"controlPlane": {"deployment": {"replicas": 0}}})


@pytest.mark.parametrize(
    ("kind", "spec", "code"),
    [
        ("TenantControlPlane", "networkProfile: {dnsServiceIPs: [10.0.0.10]}", "dns-outside-range"),
        (
            "TenantControlPlane",
            "networkProfile: {serviceCidrs: [10.0.0.0/16], dnsServiceIPs: [10.0.0.10]}",
            "",
        ),
        ("DataStore", "tlsConfig: {certificateAuthority: {privateKey: null}}", "no-authority-key"),
    ],
)
def test_the_linter_agrees_with_admission(host: Host, kind: str, spec: str, code: str) -> None:
    originals = [
        *yaml.safe_load_all(INSTALLATION),
        yaml.safe_load((SYSTEM.fixtures / "template/plane.yaml").read_text()),
    ]
    original = next(obj for obj in originals if obj["kind"] == kind)
    obj = merge(
        original, {"metadata": {"name": "other", "namespace": None}, "spec": yaml.safe_load(spec)}
    )
    try:
        host.cluster.resource(API, kind).create(
            obj, "" if kind == "DataStore" else NAMESPACE, dry_run=True
        )
        status = 201
    except ApiError as error:
        status = error.status
    assert (linted([obj]), status in {403, 422}, status == 201) == (
        {code} - {""},
        bool(code),
        not code,
    )


def test_each_mutant_fails(host: Host) -> None:
    """The mutants change independent settings, so they share their guests."""
    stores = host.cluster.resource(API, "DataStore")
    stores.create({"metadata": {"name": "same-etcd"}, "spec": stores.get("default")["spec"]})
    (first,) = create(host, template(host, *MUTANTS), "gamma")
    (second,) = create(host, template(host, *MUTANTS, store="same-etcd"), "delta")
    results = {
        check: host.judge(check, [first, second]) for mutant in MUTANTS for check in mutant.checks
    }
    for mutant in MUTANTS:
        detection.assert_detected(mutant, results)
    expected = {
        (f"TenantControlPlane {name}/{name}", "shared-schema") for name in ("gamma", "delta")
    }
    assert problems(host.judge("TEN-KMJ-001")) == expected
    with opened(first) as session:
        second.model.delete(second)
        assert session.client.answer("/api/v1/namespaces/default").status != 200, (
            "the deletion takes the shared data"
        )
    change(first, {"controlPlane": {"deployment": {"replicas": 0}}})


def test_a_run_creates_and_deletes_its_guests(host: Host) -> None:
    tenants = [{"model": "kamaji", "template": str(template(host)), "timeout": TIMEOUT}]
    before = {name_of(obj) for obj in stored(host)}
    assert host.run(tenants, "TEN-LIF-001")["TEN-LIF-001"].verdict == "passed"
    assert {name_of(obj) for obj in stored(host)} == before
