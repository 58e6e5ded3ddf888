"""With the real metrics-server and a steady load, the predicted CPU usage agrees with real node losses."""

from __future__ import annotations

import os
import shutil
from contextlib import contextmanager
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.clusters.providers.local.nodes import accepts_pods
from pytest_k8sha.clusters.providers.twin import reader
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes import quantity
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results import load
from pytest_k8sha.whatif.load.prediction import Prediction
from pytest_k8sha.whatif.outcomes import Scenario, ScenarioOutcome
from pytest_k8sha.whatif.replicas import Source
from tests import detection
from tests.integration.helpers.commands import Home
from tests.integration.whatif.helpers import source_objects as objects

pytestmark = [
    pytest.mark.timeout(3600),
    pytest.mark.skipif(
        not (shutil.which("metrics-server") and shutil.which("go")),
        reason="not run: needs go and a static build of metrics-server v0.8.1 on PATH",
    ),
]

DATA = Path(__file__).parents[1] / "data"
IMAGE = "localhost/k8sha/steady-load:1"
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
TIMEOUT = 300
REPLICAS = (3, 4, 5, 3, 6, 4, 3, 5, 4, 3)


@pytest.fixture(scope="module")
def cluster(three_nodes, tmp_path_factory):
    folder = tmp_path_factory.mktemp("image")
    shutil.copy(shutil.which("metrics-server"), folder)
    build = ["go", "build", "-trimpath", "-o", folder / "load", DATA / "steady_load.go"]
    processes.run(build, env={**os.environ, "CGO_ENABLED": "0"}, timeout=TIMEOUT)
    (folder / "Dockerfile").write_text("FROM scratch\nCOPY load metrics-server /\n")

    three_nodes.load_image(IMAGE, build=folder)
    three_nodes.apply(DATA / "metrics_server.yaml")

    # Discovery lists the group only some time after the APIService is available.
    def serves_metrics():
        three_nodes.client.discovery.forget()
        return "metrics.k8s.io" in three_nodes.client.discovery.groups

    eventually(serves_metrics, timeout=TIMEOUT, interval=2)
    return three_nodes


class Service:
    """A Deployment whose replicas are spread over the nodes, and its client."""

    def __init__(self, cluster, namespace):
        self.cluster = cluster
        self.namespace = namespace
        self.path = f"{namespace}/api"

    def start(self, replicas, rate, limit):
        nodes = self.cluster.resource("v1", "Node")
        eventually(lambda: all(map(accepts_pods, nodes.list())), timeout=TIMEOUT)

        server = self._pod_spec(["serve"], limit)
        server["topologySpreadConstraints"] = [objects.spread(self.path, "kubernetes.io/hostname")]
        deployment = objects.workload("Deployment", self.path, server, replicas=replicas)
        _, service = objects.create(self.cluster.client, [deployment, objects.service(self.path)])
        self._await_ready(replicas)

        url = f"http://{service['spec']['clusterIP']}:8080/"
        client = self._pod_spec(["send", url, str(rate)], "1")
        client["nodeSelector"] = {CONTROL_PLANE: ""}
        pod = objects.manifest("v1", "Pod", f"{self.namespace}/client", spec=client)
        objects.create(self.cluster.client, [pod])

        pods = self.cluster.resource("v1", "Pod")
        eventually(lambda: is_ready(pods.get("client", self.namespace)), timeout=TIMEOUT)
        self.next_usage()

    def _pod_spec(self, arguments, limit):
        resources = {"requests": {"cpu": "100m"}, "limits": {"cpu": limit}}
        container = {"name": "app", "image": IMAGE, "command": ["/load", *arguments]}
        return {
            "containers": [container | {"resources": resources}],
            "terminationGracePeriodSeconds": 1,
        }

    def _await_ready(self, count):
        eventually(lambda: len(self.ready_pods()) == count, timeout=TIMEOUT, interval=2)

    def ready_pods(self):
        pods = self.cluster.resource("v1", "Pod").list(self.namespace, labels="app=api")
        return {name_of(pod): pod["spec"]["nodeName"] for pod in pods if is_ready(pod)}

    def workers(self):
        nodes = self.cluster.resource("v1", "Node").list()
        workers = {name_of(node) for node in nodes if CONTROL_PLANE not in labels_of(node)}
        return sorted(workers.intersection(self.ready_pods().values()))

    def next_usage(self):
        """Returns the cores of the busiest ready pod, in a window that has not begun yet."""
        # Until then, the kernel still retransmits the connections to a lost pod.
        start = clock.wall() + timedelta(seconds=3)
        pods = self.ready_pods()

        def read():
            path = f"/apis/metrics.k8s.io/v1beta1/namespaces/{self.namespace}/pods"
            cores = []
            for sample in self.cluster.client.get(path)["items"]:
                # A window of minutes or milliseconds comes from a node that has just started.
                if "m" in sample["window"]:
                    continue

                window = timedelta(seconds=float(sample["window"].removesuffix("s")))
                is_new = datetime.fromisoformat(sample["timestamp"]) - window >= start
                if name_of(sample) in pods and is_new:
                    cores.append(float(quantity.parse(sample["containers"][0]["usage"]["cpu"])))
            assert len(cores) == len(pods)
            return max(cores)

        return eventually(read, timeout=TIMEOUT, interval=3)

    def failed_share(self):
        """Returns the share of the last 200 requests that took longer than two seconds."""
        path = f"/api/v1/namespaces/{self.namespace}/pods/client/log"
        lines = self.cluster.client.get(path, tailLines=200).split()
        return lines.count("failed") / len(lines)

    @contextmanager
    def without(self, node):
        remaining = sum(other != node for other in self.ready_pods().values())
        self.cluster.faults.stop_heartbeat(node)
        try:
            self._await_ready(remaining)
            yield
        finally:
            self.cluster.faults.resume_heartbeat(node)


@contextmanager
def running(cluster, replicas, rate, limit):
    service = Service(cluster, cluster.create_namespace("load"))
    try:
        service.start(replicas, rate, limit)
        yield service
    finally:
        cluster.delete_namespace(service.namespace, wait=False)


def predicted_cores(service, node):
    """The usage of the remaining pods does not depend on their replacements, so no copy is started."""
    source = Source(reader.read(Snapshot(service.cluster.client), "source"))
    outcome = ScenarioOutcome(Scenario("lose", f"node {node}", (node,)))
    return Prediction(source, [outcome]).workloads[f"Deployment {service.path}"].demand.needed


def test_nine_of_ten_predictions_are_within_a_quarter(cluster):
    errors = []
    for number, replicas in enumerate(REPLICAS):
        with running(cluster, replicas, rate=25 + number, limit="1") as service:
            workers = service.workers()
            node = workers[number % len(workers)]
            predicted = predicted_cores(service, node)

            with service.without(node):
                actual = service.next_usage()
                pods = f"{len(service.ready_pods())} of {replicas} pods"

        errors.append(abs(predicted - actual) / actual)
        print(f"{pods}: predicted {predicted:.3f}, measured {actual:.3f}", flush=True)  # noqa: T201

    assert sum(error <= 0.25 for error in errors) >= 9, errors


def test_a_predicted_overload_happens_and_the_autoscaler_does_not_prevent_it(cluster, tmp_path):
    with running(cluster, replicas=2, rate=27, limit="100m") as service:
        target = {"type": "Utilization", "averageUtilization": 80}
        spec = {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "api"},
            "minReplicas": 2,
            "maxReplicas": 6,
            "metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": target}}],
        }
        kind = "autoscaling/v2", "HorizontalPodAutoscaler"
        objects.create(cluster.client, [objects.manifest(*kind, service.path, spec=spec)])
        assert service.failed_share() < 0.02

        node = service.workers()[0]
        context = f"kind-{cluster.state.details['cluster']}"
        source = f"east=context:{context},kubeconfig={cluster.state.kubeconfig}"
        options = ["--lose", f"node={node}", "--namespace", service.namespace, "--out", tmp_path]
        done = Home(tmp_path / "home").run("whatif", "--cluster", source, *options, timeout=900)
        assert done.code == 1, done.stdout + done.stderr

        results = {result.check: result for result in load([tmp_path / "record.jsonl"]).results}
        failures = detection.failures(results["AVL-WIF-005"])
        assert (f"Deployment {service.path}", "pod-cpu") in failures

        with service.without(node):
            # Two windows also give the autoscaler several rounds.
            cores = max(service.next_usage(), service.next_usage())
            failed = service.failed_share()
            status = cluster.resource(*kind).get("api", service.namespace)["status"]

    print(done.stdout, f"{cores:.3f} cores, {failed:.0%} failed", status)  # noqa: T201
    assert cores > 0.09
    assert failed > 0.1
    assert status["currentMetrics"][0]["resource"]["current"]["averageUtilization"] > 88
    assert status["desiredReplicas"] == 2
