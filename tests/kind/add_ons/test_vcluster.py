"""Real vclusters on kind: two isolated guests pass the trials, and two with every mutant fail them.

The tests need ``vcluster-syncer`` (vcluster's server), ``kube-apiserver``, ``kube-controller-manager`` and ``helm`` on
PATH, and vcluster's chart in the folder that ``K8SHA_TEST_VCLUSTER_CHART`` names.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import reduce
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.results import load
from pytest_k8sha.results.model import Result
from pytest_k8sha.systems.vcluster import SYSTEM
from pytest_k8sha.systems.vcluster.host_network import MANAGED_BY
from pytest_k8sha.systems.vcluster.tenancy_models import ISOLATED
from tests import detection, third_party
from tests.integration.helpers.commands import Home
from tests.kind import kind_clusters
from tests.kind.kind_clusters import Images
from tests.matrix import Matrix

MUTANTS = list(mutants.load([SYSTEM.fixtures / "mutants" / "guests"]).values())
TRIALS = sorted({check for mutant in MUTANTS for check in mutant.checks})
HOST_SIDE = [
    "TEN-VCL-001",
    "TEN-ACC-001",
    "TEN-ACC-002",
    "TEN-ESC-002",
    "TEN-LIF-002",
    "TEN-POD-001",
]
PROGRAMS = ("vcluster-syncer", "kube-apiserver", "kube-controller-manager")
ON_NODE = "/var/lib/k8sha-vcluster"
LINKS = "localhost/k8sha/vcluster-links:1"
"""Stands for the image from which the chart copies Kubernetes. It has links to the programs on the node."""
VOLUME = f"""
apiVersion: v1
kind: PersistentVolume
metadata:
  name: ${{tenant}}-programs
  ownerReferences: [{{apiVersion: v1, kind: Namespace, name: "${{tenant}}"}}]
spec: {{capacity: {{storage: 1Gi}}, accessModes: [ReadOnlyMany], hostPath: {{path: {ON_NODE}}}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{name: programs, namespace: "${{tenant}}"}}
spec:
  storageClassName: ""
  volumeName: ${{tenant}}-programs
  accessModes: [ReadOnlyMany]
  resources: {{requests: {{storage: 1Gi}}}}
"""
"""Pod Security allows a claim, and not a hostPath volume."""
VALUES = """
telemetry: {enabled: false}
policies: {networkPolicy: {workload: {publicEgress: {enabled: false}}}}
controlPlane:
  coredns:  # only the Service, which pods need: the server would be pulled, and would query a public resolver
    overwriteManifests: |
      apiVersion: v1
      kind: Service
      metadata: {name: kube-dns, namespace: kube-system}
      spec: {ports: [{port: 53}]}
  distro:
    k8s:
      image: {registry: localhost, repository: k8sha/vcluster-links, tag: "1"}
      controllerManager: {extraArgs: [--leader-elect=false]}
  backingStore:
    etcd:
      deploy:
        enabled: true
        statefulSet:
          image: {tag: "${etcd}"}
          extraArgs: [--unsafe-no-fsync]
          persistence: {volumeClaim: {enabled: false}}
  statefulSet:
    image: {registry: localhost, repository: rig/busybox, tag: "1"}
    command: [/programs/vcluster-syncer, start]
    resources: {requests: {cpu: 20m}, limits: {cpu: 2}}
    probes: {startupProbe: {periodSeconds: 2, failureThreshold: 600}, livenessProbe: {enabled: false}}
    persistence:
      addVolumes: [{name: programs, persistentVolumeClaim: {claimName: programs}}]
      addVolumeMounts: [{name: programs, mountPath: /programs, readOnly: true}]
"""


@dataclass
class Host:
    cluster: Cluster
    images: Images
    chart: Path

    def write_fleet(self, home: Home, changes: Sequence[Mutant]) -> None:
        """Declares two guests with the default template and values, the rig's programs, and the mutants."""
        home.reuse(self.cluster)
        template = shutil.copytree(SYSTEM.fixtures / "template", home.work / "template")
        objects = list(yaml.safe_load_all((template / "namespace.yaml").read_text()))
        objects = reduce(lambda current, mutant: mutant.changed(current), changes, objects)
        (template / "namespace.yaml").write_text(yaml.safe_dump_all(objects))
        (template / "programs.yaml").write_text(VOLUME)
        (etcd,) = self.cluster.resource("v1", "Pod").list("kube-system", labels="component=etcd")
        authority = Authority.create("shared").pair
        fields = {
            "etcd": etcd["spec"]["containers"][0]["image"].rpartition(":")[2],
            "shell": self.images.shell,
        }
        fields |= {"certificate": authority.cert, "key": authority.key}
        parts = [
            yaml.safe_load(text)
            for text in (VALUES, *(mutant.files["vcluster.yaml"] for mutant in changes))
        ]
        values: dict[str, Any] = reduce(merge, parts, ISOLATED)
        (home.work / "vcluster.yaml").write_text(yaml.safe_dump(manifests.fill(values, fields)))
        guest = {
            "model": "vcluster",
            "chart": str(self.chart),
            "values": "vcluster.yaml",
            "template": "template",
        }
        east = {
            "provider": "kind",
            **self.cluster.state.options,
            "tenants": [{**guest, "timeout": 600} for _ in "ab"],
        }
        (home.work / "fleet.yaml").write_text(yaml.safe_dump({"clusters": {"east": east}}))

    def run(self, home: Home, checks: Sequence[str]) -> dict[str, Result]:
        done = home.run("run", "--fleet=fleet.yaml", "--out=out", *checks, timeout=2400)
        record = home.work / "out" / "record.jsonl"
        assert record.exists(), done.stdout + done.stderr
        assert "PRIVATE KEY" not in record.read_text() + done.stdout + done.stderr
        results = {result.name: result for result in load([record]).results}
        for name, result in sorted(results.items()):
            print(  # noqa: T201
                f"{name} {result.verdict} in {result.duration:.0f} s, {dict(result.subjects)}: {result.reason}"
            )
        return results


@pytest.fixture(scope="module")
def host(
    engine: Engine, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Host]:
    chart, programs = (
        os.environ.get("K8SHA_TEST_VCLUSTER_CHART"),
        [third_party.program(name) for name in PROGRAMS],
    )
    third_party.program("helm")
    if not (chart and images.rigged):
        pytest.skip(
            "not run: K8SHA_TEST_VCLUSTER_CHART names no chart, or this machine does not have the rig's images"
        )
    links = " ".join(f"/programs/{name}" for name in PROGRAMS[1:])
    dockerfile = f"""FROM scratch
COPY --from={images.shell} /bin/busybox /bin/
RUN ["/bin/busybox", "--install", "-s", "/bin"]
RUN mkdir /kubernetes && ln -s {links} /kubernetes/
"""
    engine.run("build", "-t", LINKS, "-", stdin=dockerfile.encode(), timeout=300)

    def prepared(cluster: Cluster) -> Host:
        for node in kind_clusters.containers(engine, cluster.state.details["cluster"]):
            if engine.run("exec", node, "mkdir", ON_NODE, check=False).code == 0:
                for program in programs:
                    engine.run(
                        "cp", "-L", str(program), f"{node}:{ON_NODE}/{program.name}", timeout=300
                    )
        return Host(cluster, images, Path(chart).absolute())

    if kept := os.environ.get(kind_clusters.KEPT):
        yield prepared(kind_clusters.opened(Path(kept))["east"])
        return
    with kind_clusters.fleet(
        tmp_path_factory.mktemp("host"), images.order("east", nodes=1)
    ) as fleet:
        yield prepared(fleet["east"])


def test_isolated_guests_pass(host: Host, matrix: Matrix, tmp_path: Path) -> None:
    home = Home(tmp_path)
    host.write_fleet(home, [])
    results = host.run(home, [*TRIALS, *HOST_SIDE])
    for check in TRIALS:
        matrix.put(check, "guests/good", results[check].verdict)
    assert {
        name: {finding.verdict for finding in result.findings} | {result.verdict}
        for name, result in results.items()
    } == {check: {"passed"} for check in (*TRIALS, *HOST_SIDE)}


def test_each_mutant_fails(host: Host, matrix: Matrix, tmp_path: Path) -> None:
    """The mutants change independent settings, so they share their guests."""
    home = Home(tmp_path)
    host.write_fleet(home, MUTANTS)
    priority_classes = host.cluster.resource("scheduling.k8s.io/v1", "PriorityClass")
    try:
        results = host.run(home, TRIALS)
    finally:
        for copy in priority_classes.list(labels=MANAGED_BY):
            priority_classes.delete(name_of(copy))
    for mutant in MUTANTS:
        for check in mutant.checks:
            matrix.put(check, f"guests/{mutant.name}", results[check].verdict)
        detection.assert_detected(mutant, results)
    assert [name for name, result in results.items() if result.subjects.get("inconclusive")] == []
    (remains,) = (
        finding.seen for finding in results["TEN-LIF-001"].findings if finding.verdict == "failed"
    )
    assert remains.count("PriorityClass") == 3, (
        "the trial's own class, and Kubernetes' two with their shortened names"
    )
