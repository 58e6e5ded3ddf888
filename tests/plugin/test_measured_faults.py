"""A block that measures passes only if a fault or a change has reached what it measures."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.plugin.conftest import Inner

WORKLOAD = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart}
spec:
  replicas: 2
  selector: {matchLabels: {app: cart}}
  template:
    metadata: {labels: {app: cart}}
    spec:
      containers: [{name: cart, image: "cart:1"}]
"""

CORDON = """
apiVersion: k8sha.dev/v1
kind: K8shaExperiment
metadata: {name: close-a-node}
spec: {action: cordon, nodes: {count: 1}}
"""

MEASUREMENTS = """
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from pytest_k8sha import availability

OBJECTIVE = "downtime <= 30s"

class Page(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(200)
        self.end_headers()

@pytest.fixture
def url(cluster):
    cluster.wait(cluster.apply("cart.yaml"))
    with ThreadingHTTPServer(("127.0.0.1", 0), Page) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()

def delete(cluster, labels):
    for pod in cluster.resource("v1", "Pod").list(cluster.namespace, labels=labels):
        cluster.delete(pod)

def test_deletion(cluster, url):
    with cluster.traffic(url, rate=5, timeout=20, objective=OBJECTIVE):
        delete(cluster, "app=cart")

def test_deletion_of_nothing(cluster, url):
    with cluster.traffic(url, rate=5, timeout=20, objective=OBJECTIVE):
        delete(cluster, "app=crat")

def test_nothing_without_an_objective(cluster, url):
    with cluster.traffic(url, rate=2, timeout=20) as users:
        pass
    assert users.failed == 0

def test_probe_of_a_scaling(cluster, url):
    with availability(url, rate=5, timeout=20, objective=OBJECTIVE):
        cluster.scale("deployment/cart", 3)

def test_probe_of_a_stopped_scheduler(cluster, url):
    with availability(url, rate=5, timeout=20, objective=OBJECTIVE):
        cluster.faults.freeze("kube-scheduler")
        cluster.faults.thaw("kube-scheduler")

def test_probe_that_ends_before_the_fault(cluster, url):
    with availability(url, rate=5, timeout=20, objective=OBJECTIVE):
        pass
    cluster.kill("deployment/cart")
"""

TWO_FAULTS = """
def test_it(cluster, chaos):
    cluster.apply("cart.yaml")
    with chaos.running("cordon.yaml"):
        killed = cluster.kill("deployment/cart")
        assert any(node["spec"].get("unschedulable") for node in cluster.resource("v1", "Node").list())

    assert killed not in [pod["metadata"]["name"] for pod in cluster.pods("deployment/cart")]
"""


def test_a_measurement_needs_a_fault_or_a_change(real: Inner) -> None:
    real.pytester.makefile(".yaml", cart=WORKLOAD)
    real.write(MEASUREMENTS)

    real.run()

    verdicts = {
        name.partition("[")[0]: result["verdict"] for name, result in real.results().items()
    }
    assert verdicts == {
        "test_deletion": "passed",
        "test_deletion_of_nothing": "inconclusive",
        "test_nothing_without_an_objective": "inconclusive",
        "test_probe_of_a_scaling": "passed",
        "test_probe_of_a_stopped_scheduler": "passed",
        "test_probe_that_ends_before_the_fault": "inconclusive",
    }


def test_a_fault_runs_inside_the_block_of_an_experiment_file(real: Inner) -> None:
    real.pytester.makefile(".yaml", cart=WORKLOAD, cordon=CORDON)
    real.write(TWO_FAULTS)

    real.run().assert_outcomes(passed=1)
