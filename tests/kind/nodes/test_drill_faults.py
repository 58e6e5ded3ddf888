"""A drill's experiment step runs any fault, also inside another one."""

from __future__ import annotations

from pathlib import Path

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.core.model import Verdict
from tests.kind import kind_drills
from tests.kind.kind_clusters import Images

WORKLOAD = """
apiVersion: v1
kind: Namespace
metadata: {name: any-fault}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web, namespace: any-fault}
spec:
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: web
        image: IMAGE
        args: [netexec, --http-port=8080]
        ports: [{containerPort: 8080}]
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
"""

DRILL = """
scenario: Members fail in several ways, and then the cluster is lost.
people: {operator: Ada, approver: Carla}
objectives: {rto: 10s, stable: 1s}
clusters: {east: {provider: kind}}
impact: disrupt
probe: {api: true}
setup:
- {name: Deploy, apply: web.yaml}
steady_state:
- {name: Ready, namespace: any-fault, wait: {object: statefulset/web}, timeout: 3m}
steps:
- name: Stop a member
  experiment: {action: stop, pods: {namespaces: [any-fault], names: [web-0]}}
  during:
  - name: Two more faults
    parallel:
    - name: Terminate
      experiment:
        action: signal
        signal: TERM
        pods: {namespaces: [any-fault], names: [web-1]}
        accept: [outage]
    - name: Lose a volume
      experiment:
        action: kill
        loseData: true
        pods: {namespaces: [any-fault], names: [web-2]}
        accept: [outage]
- name: Drop what a minority sends
  experiment:
    action: partition
    direction: egress
    pods: {namespaces: [any-fault], count: minority}
- name: Lose the cluster
  experiment: {action: freeze, cluster: {}, blastRadius: 100%, accept: [outage], recoverWithin: 6m}
"""


def test_every_step_proves_its_fault_and_the_frozen_api_misses_its_rto(
    kind_cluster: Cluster, images: Images, tmp_path: Path
) -> None:
    workload = tmp_path / "web.yaml"
    workload.write_text(WORKLOAD.replace("IMAGE", images.probe))
    kind_cluster.load_image(images.probe)

    drill = DRILL.replace("web.yaml", str(workload))
    _, result = kind_drills.run(kind_cluster, images, drill, tmp_path)

    faults = [step for step in result.steps.values() if step.kind == "experiment"]
    assert [step.verdict for step in faults] == [Verdict.PASSED] * 5
    assert (result.objectives["rto"].verdict, result.objectives["rto"].hi) == (Verdict.FAILED, None)
    assert result.end.diagnosis
    assert [cause.reason for cause in result.end.diagnosis.causes] == ["APIUnavailable"]
    assert result.end.leftovers == ()
