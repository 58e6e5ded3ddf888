"""Cluster API's core, kubeadm and development providers as processes, with their webhooks on a local control plane.

The tests need the `PROGRAMS` on PATH, each with its folder ``config`` as ``PROGRAM.config`` beside it. The machines
are those of the development provider's in-memory backend. Their API server neither authenticates nor serves CRDs, so
the guests of the trials are local control planes, for which the core manager issues the kubeconfig.
"""

from __future__ import annotations

import base64
import signal
import socket
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.providers.local.certs import Authority, write
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants.guests.access import Access
from pytest_k8sha.systems.cluster_api import SYSTEM
from tests import detection
from tests.conftest import kept
from tests.integration.helpers.guest_hosts import Host, linted, problems
from tests.integration.helpers.tenant_operators import control_plane, loopback_only
from tests.third_party import documents, program

PROGRAMS = (
    "capi-manager",
    "capi-kubeadm-bootstrap",
    "capi-kubeadm-control-plane",
    "capi-dev-provider",
)
API, CONTROL_PLANES = (
    "cluster.x-k8s.io/v1beta2",
    ("controlplane.cluster.x-k8s.io/v1beta2", "KubeadmControlPlane"),
)
KINDS = [(API, "Cluster"), CONTROL_PLANES, (API, "MachineDeployment"), (API, "MachineHealthCheck")]
MUTANTS = mutants.of_system(SYSTEM)
TIMEOUT = 300
TEMPLATES = """
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: DevMachineTemplate
metadata: {name: machine}
spec: {template: {spec: {backend: {inMemory: {}}}}}
---
apiVersion: bootstrap.cluster.x-k8s.io/v1beta2
kind: KubeadmConfigTemplate
metadata: {name: worker}
spec: {template: {spec: {joinConfiguration: {nodeRegistration: {criSocket: "unix:///run/none"}}}}}
"""
CLUSTER = """
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: DevCluster
metadata: {name: alpha, annotations: {example.com/backend: memory}}  # its controller panics without annotations
spec: {backend: {inMemory: {}}}
---
apiVersion: cluster.x-k8s.io/v1beta2
kind: Cluster
metadata: {name: alpha}
spec:
  clusterNetwork: {pods: {cidrBlocks: [10.20.0.0/16]}, services: {cidrBlocks: [10.21.0.0/16]}}
  controlPlaneRef: {apiGroup: controlplane.cluster.x-k8s.io, kind: KubeadmControlPlane, name: alpha}
  infrastructureRef: {apiGroup: infrastructure.cluster.x-k8s.io, kind: DevCluster, name: alpha}
---
apiVersion: controlplane.cluster.x-k8s.io/v1beta2
kind: KubeadmControlPlane
metadata: {name: alpha}
spec:
  replicas: 3
  version: v1.34.3
  machineTemplate:
    spec: {infrastructureRef: {apiGroup: infrastructure.cluster.x-k8s.io, kind: DevMachineTemplate, name: machine}}
---
apiVersion: cluster.x-k8s.io/v1beta2
kind: MachineDeployment
metadata: {name: alpha-workers}
spec:
  clusterName: alpha
  replicas: 2
  selector: {matchLabels: {pool: workers}}
  template:
    metadata: {labels: {pool: workers}}
    spec:
      clusterName: alpha
      version: v1.34.3
      bootstrap: {configRef: {apiGroup: bootstrap.cluster.x-k8s.io, kind: KubeadmConfigTemplate, name: worker}}
      infrastructureRef: {apiGroup: infrastructure.cluster.x-k8s.io, kind: DevMachineTemplate, name: machine}
---
apiVersion: cluster.x-k8s.io/v1beta2
kind: MachineHealthCheck
metadata: {name: alpha-workers}
spec:
  clusterName: alpha
  selector: {matchLabels: {cluster.x-k8s.io/deployment-name: alpha-workers}}
  checks: {unhealthyNodeConditions: [{type: Ready, status: Unknown, timeoutSeconds: 300}]}
  remediation: {triggerIf: {unhealthyLessThanOrEqualTo: 50%}}
"""
TOPOLOGY = """
apiVersion: infrastructure.cluster.x-k8s.io/v1beta2
kind: DevClusterTemplate
metadata: {name: small}
spec: {template: {spec: {backend: {inMemory: {}}}}}
---
apiVersion: controlplane.cluster.x-k8s.io/v1beta2
kind: KubeadmControlPlaneTemplate
metadata: {name: small}
spec: {template: {spec: {kubeadmConfigSpec: {clusterConfiguration: {apiServer: {certSANs: [localhost]}}}}}}
---
apiVersion: cluster.x-k8s.io/v1beta2
kind: ClusterClass
metadata: {name: small}
spec:
  infrastructure:
    templateRef: {apiVersion: infrastructure.cluster.x-k8s.io/v1beta2, kind: DevClusterTemplate, name: small}
  controlPlane:
    templateRef: {apiVersion: controlplane.cluster.x-k8s.io/v1beta2, kind: KubeadmControlPlaneTemplate, name: small}
    machineInfrastructure:
      templateRef: {apiVersion: infrastructure.cluster.x-k8s.io/v1beta2, kind: DevMachineTemplate, name: machine}
---
apiVersion: cluster.x-k8s.io/v1beta2
kind: Cluster
metadata: {name: managed}
spec: {topology: {classRef: {name: small}, version: v1.34.3, controlPlane: {replicas: 1}}}
"""
NAMESPACE = "guest-machines"


def register(host: Host, config: Path, url: str, bundle: str) -> None:
    """Installs the webhooks of one program."""
    for configuration in documents(config / "webhook" / "manifests.yaml"):
        hooks = [
            {
                **hook,
                "clientConfig": {
                    "url": url + hook["clientConfig"]["service"]["path"],
                    "caBundle": bundle,
                },
            }
            for hook in configuration["webhooks"]
        ]
        resource = host.cluster.resource(configuration["apiVersion"], configuration["kind"])
        resource.create({"metadata": {"name": config.stem}, "webhooks": hooks})


def definition(file: Path) -> Object:
    """Returns a CRD with only its stored version, and the label that names its contract."""
    (crd,) = documents(file)
    versions = [version for version in crd["spec"]["versions"] if version["storage"]]
    return merge(crd, {"metadata": {"labels": {API: "v1beta2"}}, "spec": {"versions": versions}})


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    paths, folder = [program(name) for name in PROGRAMS], tmp_path_factory.mktemp("capi")
    configs = [path.with_name(f"{path.name}.config") for path in paths]
    if missing := [config.name for config in configs if not config.is_dir()]:
        pytest.skip(f"not run: {missing[0]} is not beside the program")
    authority = Authority.create("webhooks")
    write(folder, "tls", authority.issue("webhooks", hosts=("127.0.0.1",)))
    with loopback_only(), control_plane(folder) as rig, ExitStack() as stack:
        host = Host(rig.cluster, folder)
        definitions = [
            definition(file) for config in configs for file in (config / "crd" / "bases").iterdir()
        ]
        host.cluster.await_kinds(host.cluster.apply(definitions), TIMEOUT)
        env = {
            "KUBECONFIG": str(rig.local.kubeconfig),
            "POD_IP": "127.0.0.1",
            "DOCKER_HOST": f"unix://{folder}/none",
        }
        flags = ["--diagnostics-address=0", "--health-addr=0", f"--webhook-cert-dir={folder}"]
        flags += [
            "--feature-gates=ClusterTopology=true",
            "--skip-crd-migration-phases=StorageVersionMigration",
        ]
        flags += ["--skip-crd-migration-phases=CleanupManagedFields"]
        for port, path in enumerate(paths, 9443):
            argv = [str(path), *flags, f"--webhook-port={port}"]
            process = processes.start(
                argv, log=folder / f"{path.name}.log", env=env, die_with_parent=True
            )
            stack.callback(process.wait, 30)
            stack.callback(process.signal, signal.SIGKILL)
        for port, config in enumerate(configs, 9443):
            eventually(
                lambda port=port: is_listening(port),
                what=f"{config.stem} serves its webhooks",
                timeout=90,
            )
            register(
                host,
                config,
                f"https://127.0.0.1:{port}",
                base64.b64encode(authority.pair.cert.encode()).decode(),
            )
        yield host


def apply(host: Host, namespace: str, *texts: str) -> None:
    space = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}
    host.cluster.apply(
        [space, *(obj for text in texts for obj in yaml.safe_load_all(text))], namespace
    )


def await_problems(host: Host, *expected: tuple[str, str], check: str = "AVL-CPI-001") -> None:
    eventually(
        lambda: problems(host.judge(check)),
        what=f"{check} reports {expected}",
        accept={*expected}.__eq__,
        describe=str,
        timeout=TIMEOUT,
        interval=2.0,
    )


def delete(host: Host, name: str, namespace: str) -> None:
    clusters = host.cluster.resource(API, "Cluster")
    clusters.delete(name, namespace)
    eventually(
        lambda: not clusters.find(name, namespace),
        what=f"Cluster {name} is deleted",
        timeout=TIMEOUT,
    )


@pytest.fixture(scope="module")
def alpha(host: Host) -> Host:
    """The host, once a cluster with three control plane machines and two workers passes."""
    apply(host, NAMESPACE, TEMPLATES, CLUSTER)
    await_problems(host)
    return host


def change(host: Host, kind: str, patch: Object | None) -> None:
    host.cluster.resource(API, kind).patch(
        "alpha" if kind == "Cluster" else "alpha-workers", patch, NAMESPACE
    )


def fail_a_worker(host: Host) -> str:
    machines = host.cluster.resource(API, "Machine")
    name = name_of(machines.list(NAMESPACE, labels="pool=workers")[0])
    machines.patch(
        name, {"metadata": {"annotations": {"cluster.x-k8s.io/remediate-machine": ""}}}, NAMESPACE
    )
    return name


def await_condition(host: Host, kind: str, name: str, status: str) -> None:
    resource = host.cluster.resource(API, kind)
    eventually(
        lambda: condition(resource.get("alpha-workers", NAMESPACE), name).get("status") == status,
        what=f"{name} of the {kind} is {status}",
        timeout=TIMEOUT,
    )


def test_a_healthy_cluster_passes(alpha: Host) -> None:
    results = alpha.run([], "TEN-CPI-001", "AVL-CPI-001")
    assert {finding.verdict for result in results.values() for finding in result.findings} == {
        "passed"
    }
    assert linted(obj for kind in KINDS for obj in alpha.cluster.resource(*kind).list()) == set()


def test_a_health_check_that_never_repairs_fails_and_its_remedy_replaces_the_machine(
    alpha: Host,
) -> None:
    """https://github.com/kubernetes-sigs/cluster-api/issues/10722"""
    mutant, machines = (
        MUTANTS["cluster_api/cluster-api-never-repairs"],
        alpha.cluster.resource(API, "Machine"),
    )
    change(alpha, "MachineHealthCheck", mutant.patch[0].patch)
    detection.assert_detected(mutant, {"AVL-CPI-001": alpha.judge("AVL-CPI-001")})
    name = fail_a_worker(alpha)
    await_condition(alpha, "MachineHealthCheck", "RemediationAllowed", "False")
    assert "not-ready:remediation" in detection.codes(alpha.judge("AVL-CPI-001"))
    assert not machines.get(name, NAMESPACE)["metadata"].get("deletionTimestamp")
    change(
        alpha,
        "MachineHealthCheck",
        {"spec": {"remediation": {"triggerIf": {"unhealthyLessThanOrEqualTo": 1}}}},
    )
    eventually(
        lambda: not machines.find(name, NAMESPACE), what="the machine is replaced", timeout=TIMEOUT
    )
    await_problems(alpha)


@pytest.mark.parametrize("kind", ["MachineHealthCheck", "MachineDeployment"])
def test_an_object_that_is_paused_by_its_annotation_fails(alpha: Host, kind: str) -> None:
    change(alpha, kind, {"metadata": {"annotations": {"cluster.x-k8s.io/paused": ""}}})
    try:
        await_condition(alpha, kind, "Paused", "True")
        assert problems(alpha.judge("AVL-CPI-001")) == {
            (f"{kind} {NAMESPACE}/alpha-workers", "paused")
        }
    finally:
        change(alpha, kind, {"metadata": {"annotations": {"cluster.x-k8s.io/paused": None}}})
    await_problems(alpha)


@pytest.mark.parametrize(
    ("kind", "spec", "code"),
    [
        ("KubeadmControlPlane", "replicas: 2", "even-replicas"),
        ("KubeadmControlPlane", "replicas: 5", ""),
        ("MachineDeployment", "template: {spec: {clusterName: beta}}", "other-cluster"),
        ("MachineDeployment", "selector: {matchLabels: {pool: other}}", "selector-mismatch"),
        (
            "MachineDeployment",
            "rollout: {strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0}}}",
            "no-surge",
        ),
        (
            "MachineDeployment",
            "rollout: {strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0%, maxUnavailable: 0%}}}",
            "",
        ),
        (
            "MachineHealthCheck",
            "selector: {matchLabels: {cluster.x-k8s.io/cluster-name: beta}}",
            "invalid-selector",
        ),
        ("MachineHealthCheck", "selector: {matchLabels: null}", "invalid-selector"),
    ],
)
def test_the_linter_agrees_with_admission(host: Host, kind: str, spec: str, code: str) -> None:
    original = next(obj for obj in yaml.safe_load_all(CLUSTER) if obj["kind"] == kind)
    obj = merge(original, {"spec": yaml.safe_load(spec)})
    try:
        host.cluster.resource(obj["apiVersion"], kind).create(obj, "default", dry_run=True)
        status = 201
    except ApiError as error:
        status = error.status
    assert (linted([obj]), status in {403, 422}, status == 201) == (
        {code} - {""},
        bool(code),
        not code,
    )


def test_a_copied_cluster_fails(alpha: Host) -> None:
    """The copy is paused, because its deletion would otherwise delete the control plane."""
    mutant = MUTANTS["cluster_api/cluster-api-shared-control-plane"]
    alpha.cluster.apply([merge(obj, {"spec": {"paused": True}}) for obj in mutant.overlay])
    try:
        detection.assert_detected(mutant, {"TEN-CPI-001": alpha.judge("TEN-CPI-001")})
    finally:
        alpha.cluster.resource(API, "Cluster").patch(
            "beta", {"metadata": {"finalizers": None}}, NAMESPACE
        )
        delete(alpha, "beta", NAMESPACE)


def test_the_remedy_for_a_cluster_of_a_class_names_the_cluster(alpha: Host) -> None:
    apply(alpha, "managed", TEMPLATES, TOPOLOGY)
    control_planes = alpha.cluster.resource(*CONTROL_PLANES)
    (name,) = map(name_of, eventually(lambda: control_planes.list("managed"), timeout=TIMEOUT))
    control_planes.patch(name, {"spec": {"replicas": 3}}, "managed")
    eventually(
        lambda: control_planes.get(name, "managed")["spec"]["replicas"] == 1,
        what="it is reverted",
        timeout=60,
    )
    findings = [
        finding for finding in alpha.judge("AVL-CPI-001").findings if finding.code == "one-replica"
    ]
    assert ["spec.topology" in finding.remedy for finding in findings] == [True, True]
    patch = {"spec": {"topology": {"controlPlane": {"replicas": 3}}}}
    alpha.cluster.resource(API, "Cluster").patch("managed", patch, "managed")
    await_problems(alpha)
    delete(alpha, "managed", "managed")


def test_a_run_creates_and_deletes_its_clusters(host: Host, tmp_path: Path) -> None:
    small = CLUSTER.replace("replicas: 3", "replicas: 1").replace("replicas: 2", "replicas: 1")
    namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: alpha}}"
    objects = [obj for text in (namespace, TEMPLATES, small) for obj in yaml.safe_load_all(text)]
    (tmp_path / "objects.yaml").write_text(
        yaml.safe_dump_all(objects).replace("alpha", "${tenant}")
    )
    (tmp_path / "tenant.yaml").write_text(
        '{namespaces: ["${tenant}"], personas: {admin: {user: "${tenant}-admin"}}}'
    )
    results = host.run([{"model": "cluster-api", "template": str(tmp_path)}], "TEN-LIF-001")
    assert results["TEN-LIF-001"].verdict == "passed"
    assert {
        obj["metadata"]["namespace"] for obj in host.cluster.resource(API, "Machine").list()
    } <= {NAMESPACE}


def adopt(host: Host, name: str, state: Any) -> Object:
    """Declares a control plane as a Cluster, and returns the tenant once the manager has issued its kubeconfig."""
    (pki,) = {
        file.parent for file in Path(state.place).rglob("ca.key") if file.parent.name == "pki"
    }
    server = Access.from_file(state.kubeconfig).server["server"]
    secret = {"apiVersion": "v1", "kind": "Secret", "type": "cluster.x-k8s.io/secret"}
    secret |= {
        "metadata": {"name": f"{name}-ca", "labels": {"cluster.x-k8s.io/cluster-name": name}}
    }
    secret |= {
        "stringData": {
            "tls.crt": (pki / "ca.crt").read_text(),
            "tls.key": (pki / "ca.key").read_text(),
        }
    }
    endpoint = {"host": "127.0.0.1", "port": int(server.rpartition(":")[2])}
    reference = {"apiGroup": "infrastructure.cluster.x-k8s.io", "kind": "DevCluster", "name": name}
    common = {"metadata": {"name": name}}
    spec = {"controlPlaneEndpoint": endpoint, "infrastructureRef": reference}
    infrastructure = {"apiVersion": f"{reference['apiGroup']}/v1beta2", "kind": "DevCluster"}
    infrastructure |= {
        "metadata": {"name": name, "annotations": {"cluster.x-k8s.io/managed-by": "test"}}
    }
    infrastructure |= {"spec": {"backend": {"inMemory": {}}}}
    cluster = {"apiVersion": API, "kind": "Cluster", **common, "spec": spec}
    apply(host, name, yaml.safe_dump_all([secret, infrastructure, cluster]))
    secrets = host.cluster.resource("v1", "Secret")
    eventually(
        lambda: secrets.find(f"{name}-kubeconfig", name),
        what=f"{name} has its kubeconfig",
        timeout=60,
    )
    return {"model": "cluster-api", "name": name, "existing": True, "allowProbes": True}


def test_separate_guests_pass_and_a_second_cluster_for_one_of_them_fails(
    host: Host, tmp_path: Path
) -> None:
    checks = ("TEN-GST-001", "TEN-GST-002", "TEN-CPI-001")
    with (
        kept(tmp_path / "one", "one=local,nodes=1") as one,
        kept(tmp_path / "two", "two=local,nodes=1") as two,
    ):
        first, second = adopt(host, "one", one.state), adopt(host, "two", two.state)
        results = host.run([first, second], *checks)
        assert {finding.verdict for check in checks for finding in results[check].findings} == {
            "passed"
        }
        results = host.run([first, adopt(host, "copy", one.state)], *checks)
    assert "credentials-accepted" in detection.codes(results["TEN-GST-001"])
    assert "object-copied:CustomResourceDefinition" in detection.codes(results["TEN-GST-002"])
    assert ("Cluster copy/copy", "shared:spec.controlPlaneEndpoint") in detection.failures(
        results["TEN-CPI-001"]
    )
