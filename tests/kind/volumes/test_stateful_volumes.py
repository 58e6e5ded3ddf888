"""Files that were restored into another claim, on real volumes: equal ones pass, and each mutant fails."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.checks.restore import volumes
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.plan import VolumePlan
from tests import detection
from tests.kind.beside_rig import renamed
from tests.kind.kind_clusters import Images
from tests.kind.serving_rig import format_findings, verdict
from tests.matrix import Matrix

MUTANTS = mutants.load([bundled("fixtures", "mutants", "volumes")])
GOOD = Mutant(title="as it should be", checks=["RST-ALL-000"], name="good", base="volume")


@pytest.fixture(scope="module")
def findings(kind_cluster: Cluster, images: Images) -> Iterator[dict[str, Judge]]:
    """What the check found of each restored claim, by the name of the set-up. They share the source."""
    space = kind_cluster.create_namespace("volumes")
    source = [
        {**one, "metadata": {**one["metadata"], "namespace": space}}
        for one in manifests.load(
            [bundled("fixtures", "workloads") / "volume.yaml"], {"shell": images.shell}
        )
        if one["metadata"]["name"] in {"photos", "gallery"}
    ]
    kind_cluster.apply(source)
    pods = kind_cluster.resource("v1", "Pod")
    eventually(
        lambda: is_ready(pods.get("gallery", space)), what="the files are there", timeout=300
    )
    for mutant in (GOOD, *MUTANTS.values()):
        kind_cluster.apply(renamed(mutant, ("restored", "restore"), space, {"shell": images.shell}))
    found = {}
    for mutant in (GOOD, *MUTANTS.values()):
        jobs, name = kind_cluster.resource("batch/v1", "Job"), f"restore-{mutant.name}"
        eventually(
            lambda jobs=jobs, name=name: (jobs.get(name, space).get("status") or {}).get(
                "succeeded"
            ),  # type: ignore[misc]
            what=f"job {name} has succeeded",
            timeout=300,
        )
        judge = found[mutant.name] = Judge(rule="equal")
        plan = VolumePlan(namespace=space, claim="photos", restored=f"restored-{mutant.name}")
        volumes.restored(judge, kind_cluster, [plan])
    yield found
    kind_cluster.delete_namespace(space, wait=False)


def test_an_equal_claim_passes(findings: dict[str, Judge], matrix: Matrix) -> None:
    """Files, folders and links with their modes are the same; what the file system keeps for itself does not count."""
    found = findings["good"].findings
    matrix.put("RST-VOL-002", "volumes/good", verdict(found))
    assert verdict(found) == "passed", format_findings(found)


@pytest.mark.parametrize("mutant", MUTANTS.values(), ids=lambda mutant: str(mutant.name))
def test_the_mutant_fails(mutant: Mutant, findings: dict[str, Judge], matrix: Matrix) -> None:
    """An empty volume, another byte, a lost mode: each is seen, and named."""
    found = findings[mutant.name].findings
    matrix.put("RST-VOL-002", f"volumes/{mutant.name}", verdict(found))
    assert verdict(found) == "failed", format_findings(found)
    detection.assert_detected(mutant, {"RST-VOL-002": found})
