"""A drill whose fault is an object of Chaos Mesh, measured from a pod."""

from __future__ import annotations

from pathlib import Path

import yaml

from pytest_k8sha.drills.continuity import drill_record
from tests.drill_files import drill_file
from tests.integration.helpers.commands import Home
from tests.kind.chaos_mesh.mesh_rig import Stage, chaos


def test_a_killed_pod_is_an_outage_for_its_neighbours(stage: Stage, tmp_path: Path) -> None:
    """The only pod of a Service is killed: requests by the Service's name fail, and succeed again within the RTO."""
    stage.fresh()
    kill = chaos(
        "PodChaos",
        stage.space,
        "one",
        {"action": "pod-kill"},
        blastRadius="100%",
        accept="[foreign, outage]",
    )
    (tmp_path / "kill.yaml").write_text(yaml.safe_dump(kill))
    body = f"""
    clusters: {{mesh: {{provider: local}}}}
    impact: disrupt
    objectives: {{rto: 2m, rpo: excluded}}
    probe: {{url: "http://one.{stage.space}.svc/", inside: true, expect: NOW}}
    steps:
    - {{name: Kill the pod, experiment: kill.yaml}}
    """
    arguments = [drill_file(tmp_path, body), "--cluster", stage.ground.order, "--out", tmp_path]
    completed = Home(tmp_path).run(
        "drill", "run", *arguments, K8SHA_PROBE_IMAGE=stage.ground.images.probe
    )
    assert completed.code == 0, completed.stderr + completed.stdout
    (result,) = drill_record.load(*tmp_path.glob("drills/*"))
    assert result.objectives["rto"].lo
    assert result.end.leftovers == ()
    stage.nothing_is_left()
