"""`k8sha chart` and the fixture `helm` on real pods. The releases mostly wait, so several run at a time."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.core.runtime import processes
from tests import detection
from tests.integration.helpers.commands import Home
from tests.integration.helpers.release_charts import path_with_helm
from tests.kind.chart_rig import MUTANTS, PASSWORD, TIMEOUT, Charts, Run, templates, versions
from tests.kind.kind_clusters import Images
from tests.matrix import Matrix

Runs = dict[str, Future[Run]]

AT_A_TIME = 5
REQUESTS = "AVL-REL-008"
DATA = "AVL-REL-009"
WHEEL = "{apiVersion: example.com/v1, kind: Wheel, metadata: {name: front}}"

CHART_TEST = """
apiVersion: v1
kind: Pod
metadata: {name: smoke, annotations: {helm.sh/hook: test}}
spec:
  restartPolicy: Never
  containers:
  - {name: smoke, image: '{{ .Values.image }}', command: [sh, -c, 'echo the answer is wrong; exit {{ .Values.code }}']}
"""
UNTESTABLE = """
apiVersion: v1
kind: Service
metadata: {name: closed}
spec: {selector: {app: reader}, ports: [{port: 81}]}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: archive}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: reader}
spec:
  selector: {matchLabels: {app: reader}}
  template:
    metadata: {labels: {app: reader}}
    spec:
      containers:
      - name: reader
        image: '{{ .Values.agnhost }}'
        args: [pause]
        volumeMounts: [{name: archive, mountPath: /archive, readOnly: true}]
      volumes: [{name: archive, persistentVolumeClaim: {claimName: archive}}]
"""


@pytest.fixture(scope="module")
def paths() -> dict[int, str]:
    return {major: path_with_helm(major) for major in (3, 4)}


@pytest.fixture(scope="module")
def charts(
    paths: dict[int, str],
    images: Images,
    postgres_image: str,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Charts]:
    home = Home(tmp_path_factory.mktemp("charts"))
    cluster = images.order("dev", nodes=1)
    # The image of PostgreSQL also has Python and a shell.
    values = {"image": postgres_image, "agnhost": images.probe, "password": PASSWORD}
    try:
        done = home.run("up", "--cluster", cluster)
        assert done.code == 0, done.stderr
        yield Charts(home, cluster, values)
    finally:
        home.run("down", "--all")


@pytest.fixture(scope="module")
def runs(charts: Charts, paths: dict[int, str]) -> Iterator[Runs]:
    """Starts the run of each chart, the longest first. They use Helm 3 and Helm 4 in turn."""
    healthy = [*templates("real-pods/web"), *templates("real-pods/database")]
    operator = templates("real-pods/operator")
    untestable = list(yaml.safe_load_all(UNTESTABLE))
    corrected, dropping = versions("requests-dropped")
    pairs = {
        "healthy-3": (healthy, healthy),
        "healthy-4": (healthy, healthy),
        "operator": (operator, operator),
        "untestable": (untestable, untestable),
        "corrected": (dropping, corrected),
    }
    pairs |= {name: versions(name) for name in sorted(MUTANTS, reverse=True)}

    wheel = charts.home.work / "wheel.yaml"
    wheel.write_text(WHEEL)

    with ThreadPoolExecutor(AT_A_TIME) as pool:
        started = {}
        for number, (name, (old, new)) in enumerate(pairs.items()):
            options = [f"--apply={wheel}"] if name == "operator" else []
            path = paths[3 + number % 2]
            started[name] = pool.submit(charts.upgrade, name, old, new, *options, path=path)

        yield started
        pool.shutdown(cancel_futures=True)


@pytest.mark.parametrize("name", ["healthy-3", "healthy-4"])
def test_a_healthy_chart_passes(runs: Runs, matrix: Matrix, name: str) -> None:
    """Each Service and store passes in both steps, despite the gap of the database's only pod."""
    run = runs[name].result()
    assert run.code == 0, run.output
    assert {result["verdict"] for result in run.checks.values()} == {"passed"}

    services = [f"Service {name}/db", f"Service {name}/web"]
    stores = [f"PersistentVolumeClaim {name}/data-db-0", f"PostgreSQL {name}/db"]
    for check, subjects in ((REQUESTS, services), (DATA, stores)):
        assert run.subjects(check, "passed") == sorted(2 * subjects), run.output
        matrix.put(check, "real-pods/good", "passed")


def test_the_release_that_corrects_dropped_requests_passes(runs: Runs) -> None:
    """The old version has no readiness probe and no preStop hook, so requests fail in both steps."""
    run = runs["corrected"].result()
    assert run.code == 0, run.output

    rows = run.checks[REQUESTS]["tables"]["release requests"]
    assert [0 < row["failed"] < row["sent"] for row in rows] == [True, True]


def test_what_cannot_be_tested_is_named_and_does_not_pass(runs: Runs) -> None:
    """A Service that never answers, and a claim that is mounted read-only."""
    run = runs["untestable"].result()
    assert run.code == 0, run.output

    for check, name in ((REQUESTS, "closed"), (DATA, "archive")):
        assert run.checks[check]["verdict"] == "not evaluated"
        assert run.subjects(check, "not evaluated")[0].endswith(f"/{name}")
        assert name in run.output


def test_a_restart_by_the_operator_is_listed(runs: Runs) -> None:
    """The operator acts only some time after it is ready."""
    run = runs["operator"].result()
    assert run.code == 0, run.output

    notes = [row["note"] for row in run.table("release notes") if "Deployment front" in row["note"]]
    assert ["restarts" in note for note in notes] == [True, True], run.output


def test_the_fixture_explains_failures(charts: Charts) -> None:
    """See data/charts/release_tests.py."""
    _, (secret, _, migration) = versions("migration-fails")
    migration["spec"]["backoffLimit"] = 2
    migration["spec"]["template"]["spec"]["restartPolicy"] = "OnFailure"
    charts.write("restarted-migration", "1.0.0", [secret, migration])
    charts.write("tested", "1.0.0", [yaml.safe_load(CHART_TEST)])

    home = charts.home
    tests = shutil.copy(
        Path(__file__).parents[1] / "data" / "charts" / "release_tests.py", home.work
    )
    command = [sys.executable, "-m", "pytest", tests, f"--k8sha-cluster={charts.cluster}"]
    done = processes.run(command, env=home.env, cwd=home.work, timeout=800, check=False)
    assert done.code == 0, done.stdout + done.stderr
    assert "2 passed" in done.stdout


@pytest.mark.parametrize("name", MUTANTS)
def test_the_mutant_fails_with_its_cause(runs: Runs, matrix: Matrix, name: str) -> None:
    """It has no other failure, no step waits for the timeout, and no output has the password."""
    mutant = MUTANTS[name]
    run = runs[name].result()
    assert run.code == 1, run.output
    detection.assert_detected(mutant, run.checks)
    for check in mutant.checks:
        matrix.put(check, f"real-pods/{name}", "failed")

    codes = {code for result in run.checks.values() for code in detection.codes(result)}
    assert codes == {finding.code for finding in mutant.findings}, run.output
    assert max(row["seconds"] for row in run.table("release steps")) < TIMEOUT

    assert PASSWORD not in run.output
    for file in filter(Path.is_file, run.out.rglob("*")):
        assert PASSWORD.encode() not in file.read_bytes(), file
