"""Velero with real pods: hooks that run in them, and the files of a volume that come back, or do not."""

from __future__ import annotations

import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.systems.velero import SYSTEM as VELERO_SYSTEM
from pytest_k8sha.systems.velero import server
from pytest_k8sha.systems.velero.archive import API
from tests import detection
from tests.integration.helpers import s3, velero_rig
from tests.integration.helpers.velero_rig import Velero
from tests.kind import kind_clusters
from tests.kind.kind_clusters import Images
from tests.kind.serving_rig import moved
from tests.kind.shared_velero import gateway
from tests.matrix import Matrix

MUTANTS = mutants.load([VELERO_SYSTEM.fixtures / "mutants" / "velero-pods"])
GOOD = Mutant(
    title="as it should be", checks=["RST-ALL-000"], name="velero-good", base="volume-with-hooks"
)
AGENT = frozenset({"ServiceAccount", "ClusterRoleBinding", "Secret", "DaemonSet"})
"""What of an installation works on the nodes; the server itself is at work beside the cluster."""
FILL = """
echo 1961 > /wine/year
until [ $(($(date +%s) - $(stat -c %Z /wine/year))) -gt 2 ]; do sleep 1; done
"""
"""A file that is older than the backup, by clocks of whole seconds."""
DRIVER = """
import sys
from pathlib import Path
from pytest_k8sha.experiments.backups import plan
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.systems.velero import archive, trial_restore
from tests.kind import kind_clusters

folder, spec, plan_file = sys.argv[1:]
velero_plan = plan.load(Path(plan_file)).velero
with kind_clusters.fleet(Path(folder), spec) as fleet:
    backup = archive.read(velero_plan, Path(folder))
    trial_restore.restores(Judge(), fleet["prod"], backup, velero_plan)
"""


@pytest.fixture(scope="module")
def velero(
    kind_cluster: Cluster, engine: Engine, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Velero]:
    """A server beside the shared cluster, whose nodes reach its store as well, and a backup of each set-up. Each lives
    in a namespace of its name, which its backup has as well."""
    image, folder = velero_rig.provided("image"), tmp_path_factory.mktemp("velero")
    setups = [str(mutant.name) for mutant in (GOOD, *MUTANTS.values())]
    for mutant in (GOOD, *MUTANTS.values()):
        base = manifests.load(
            [VELERO_SYSTEM.fixtures / f"{mutant.base}.yaml"], {"shell": images.shell}
        )
        space, *rest = [moved(one, str(mutant.name)) for one in mutant.changed(base)]
        kind_cluster.apply([space])
        kind_cluster.await_namespace(str(mutant.name))
        kind_cluster.apply(rest)
    with velero_rig.running(kind_cluster, folder, host=gateway(engine)) as found:
        start_agent(found, image, folder)
        for name in setups:
            until_ready(kind_cluster, "Pod", "cellar", name)
            done = execute(kind_cluster.client, "cellar", name, ["sh", "-ec", FILL], timeout=60)
            assert done.code == 0, done.stderr
        until_ready(kind_cluster, "DaemonSet", "node-agent", "velero")
        for name in setups:
            found.back_up(
                name,
                includedNamespaces=[name],
                defaultVolumesToFsBackup=True,
                snapshotVolumes=False,
            )
        yield found
    kind_cluster.resource("rbac.authorization.k8s.io/v1", "ClusterRoleBinding").delete("velero")
    for name in setups:
        kind_cluster.delete_namespace(name, wait=False)


def start_agent(velero: Velero, image: str, folder: Path) -> None:
    """Velero's agent on each node, which reads and writes the files of volumes."""
    cluster = velero.cluster
    cluster.provider.ensure_image(cluster.state, image)  # type: ignore[attr-defined]
    keys = folder / "keys"
    keys.write_text(
        "[default]\n" + "".join(f"{name} = {value}\n" for name, value in s3.KEYS.items())
    )
    program, _ = server.programs(Settings.from_environment())
    words: list[str | Path] = [program, "install", "--dry-run", "-o", "yaml", "--use-node-agent"]
    words += [
        "--kubeconfig",
        cluster.state.kubeconfig,
        "--no-default-backup-location",
        "--use-volume-snapshots=false",
    ]
    words += ["--secret-file", keys, "--image", image, "--plugins", "none/none:1"]
    made = yaml.safe_load(processes.run(words, timeout=60).stdout)["items"]
    cluster.apply(one for one in made if one["kind"] in AGENT)


def until_ready(cluster: Cluster, kind: str, name: str, space: str) -> None:
    resource = cluster.resource("v1" if kind == "Pod" else "apps/v1", kind)

    def ready(seen: dict[str, Any]) -> bool:
        status = seen.get("status") or {}
        if kind == "Pod":
            return is_ready(seen)
        return (
            bool(status.get("numberReady"))
            and status["numberReady"] == status["desiredNumberScheduled"]
        )

    eventually(
        lambda: resource.get(name, space),
        what=f"{kind} {space}/{name} is ready",
        timeout=240,
        accept=ready,
        describe=lambda seen: str(seen.get("status")),
    )


def test_hooks_run_and_files_come_back(velero: Velero, tmp_path: Path, matrix: Matrix) -> None:
    """Everything of the good backup passes: its commands have run, as a file of the pod shows, and the restored volume
    holds what its source holds."""
    name = str(GOOD.name)
    door = execute(velero.cluster.client, "cellar", name, ["cat", "/wine/door"], timeout=60).stdout
    assert door.split() == ["closed", "open"]
    answers = {}
    for check in ("RST-VEL-001", "RST-VEL-002", "RST-VEL-003", "RST-VEL-005", "RST-VEL-007"):
        answers[check] = velero.ask(tmp_path, check, namespaces=[name], backup=name)
        matrix.put(check, "velero-pods/good", str(answers[check].verdict))
    assert {
        check: one.reason for check, one in answers.items() if one.verdict is not Verdict.PASSED
    } == {}
    said = answers["RST-VEL-003"].describe(Verdict.PASSED)
    assert [
        words
        for words in ("/wine: files: 1 of 1", "0 of 1 failed", "blocked a probe pod")
        if words not in said
    ] == [], said


@pytest.mark.parametrize("mutant", MUTANTS.values(), ids=lambda mutant: str(mutant.name))
def test_the_mutant_fails_its_checks(
    mutant: Mutant, velero: Velero, tmp_path: Path, matrix: Matrix
) -> None:
    """A hook that fails, and a volume that comes back empty though the backup is Completed."""
    name, answers = str(mutant.name), {}
    for check in mutant.checks:
        answer = answers[check] = velero.ask(
            tmp_path, check, namespaces=[name], backup=name, **mutant.plan
        )
        matrix.put(check, f"velero-pods/{name}", str(answer.verdict))
        assert answer.verdict is Verdict.FAILED, answer.reason
    detection.assert_detected(mutant, answers)
    if "volume" in name:
        assert velero.status("Backup", name)["phase"] == "Completed"


def scratch_namespaces(cluster):
    names = map(name_of, cluster.resource("v1", "Namespace").list())
    return {name for name in names if name.startswith("k8sha-restore")}


def restores(cluster):
    return cluster.resource(API, "Restore").list("velero")


def restored_pods(cluster):
    return cluster.resource("v1", "Pod").list("", labels="velero.io/restore-name")


def volumes(cluster):
    return set(map(name_of, cluster.resource("v1", "PersistentVolume").list()))


@pytest.mark.parametrize("created", [restores, restored_pods])
def test_recover_cleans_up_after_a_killed_restore(created, velero, images, tmp_path, monkeypatch):
    """Nothing of the restore is left, the original still runs, and Velero completes the next restore."""
    cluster, name = velero.cluster, str(GOOD.name)
    eventually(lambda: not scratch_namespaces(cluster), what="earlier tests ended", timeout=120)
    original_volumes = volumes(cluster)

    cluster.provider.ensure_image(cluster.state, images.probe)
    monkeypatch.setenv("K8SHA_PROBE_IMAGE", images.probe)

    spec = f"prod=context,kubeconfig={cluster.state.kubeconfig},ceiling=disrupt,uid={cluster.capabilities.uid}"
    plan_file = velero.write(tmp_path, namespaces=[name], backup=name)
    log = tmp_path / "driver.log"
    command = [sys.executable, "-c", DRIVER, str(tmp_path), spec, str(plan_file)]
    driver = processes.start(command, log=log, cwd=kind_clusters.ROOT, die_with_parent=True)
    try:
        eventually(
            lambda: driver.code is not None or created(cluster),
            what="the restore has started",
            timeout=300,
            interval=0.05,
            growth=1,
        )
    finally:
        driver.signal(signal.SIGKILL)
        driver.wait(10)
    assert restores(cluster), log.read_text()

    (result,) = kind_clusters.recovered(tmp_path)

    assert result.remains == []
    assert restores(cluster) == []
    assert restored_pods(cluster) == []
    assert scratch_namespaces(cluster) == set()
    eventually(lambda: volumes(cluster) <= original_volumes, what="no volume is left", timeout=120)
    assert is_ready(cluster.resource("v1", "Pod").get("cellar", name))

    next_restore = velero.ask(tmp_path, "RST-VEL-003", namespaces=[name], backup=name)
    assert next_restore.verdict is Verdict.PASSED, next_restore.reason
