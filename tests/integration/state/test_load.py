"""AVL-WIF-005 needs metrics, fails for its mutant, and passes once its remedy is followed."""

from __future__ import annotations

from pathlib import Path

from pytest_k8sha.checks import mutants
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.core.wait import eventually
from tests import detection
from tests.integration.helpers import metrics
from tests.integration.setups.conftest import lab  # noqa: F401
from tests.integration.whatif.helpers import source_objects as objects

FOLDER = Path(__file__).parents[3] / "fixtures" / "mutants"
(MUTANT,) = [mutant for mutant in mutants.load([FOLDER]).values() if mutant.suite == "load"]
CHECK = "AVL-WIF-005"
ARGUMENTS = (CHECK, "--", "--k8sha-whatif")


def deploy(cluster, replicas):
    """A StatefulSet, because the mutant must know the names of the pods."""
    container = {"name": "app", "image": "app:1", "resources": {"limits": {"cpu": "500m"}}}
    spread = objects.spread("default/api", ZONE, nodeTaintsPolicy="Honor")
    pod = {"containers": [container], "topologySpreadConstraints": [spread]}
    cluster.apply([objects.workload("StatefulSet", "default/api", pod, replicas=replicas)])

    pods = cluster.resource("v1", "Pod")
    eventually(lambda: sum(map(is_ready, pods.list("default"))) == replicas, timeout=180)


def test_the_mutant_fails_and_more_replicas_correct_it(lab):  # noqa: F811
    deploy(lab.cluster, 3)
    result = lab.run(*ARGUMENTS)[CHECK]
    assert result.verdict == "not evaluated"
    assert "metrics.k8s.io" in result.reason

    metrics.install(lab.cluster)
    metrics.set_nodes(lab.cluster, cpu="500m", memory="1Gi")
    lab.cluster.apply(MUTANT.overlay)
    detection.assert_detected(MUTANT, lab.run(*ARGUMENTS))

    deploy(lab.cluster, 6)
    metrics.set_pods(lab.cluster, "default", cpu="200m", memory="100Mi")
    result = lab.run(*ARGUMENTS)[CHECK]
    assert result.verdict == "passed", result.reason
