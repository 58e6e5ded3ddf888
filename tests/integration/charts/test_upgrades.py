"""`k8sha chart` fails for each mutant of a chart and passes its corrections, with the real Helm 3 and Helm 4."""

from __future__ import annotations

import json
import shutil
import socket
from datetime import timedelta

import pytest

from pytest_k8sha.charts.notes import SIMULATED
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from tests import detection
from tests.integration.helpers import release_charts as charts
from tests.integration.helpers.commands import Home, everything, kill
from tests.integration.helpers.release_charts import MUTANTS, path_with_helm, results, variant

pytestmark = pytest.mark.timeout(1200)

KEEP = {"annotations": {"helm.sh/resource-policy": "keep"}}
HOOK = """
apiVersion: v1
kind: ServiceAccount
metadata: {name: migrator, annotations: {helm.sh/hook: pre-upgrade, helm.sh/hook-delete-policy: "%s"}}
"""
SLOW_HOOK = """
apiVersion: batch/v1
kind: Job
metadata: {name: slow, annotations: {helm.sh/hook: pre-upgrade}}
spec:
  template:
    metadata: {annotations: {k8sha.dev/complete-after: 10m}}
    spec: {restartPolicy: Never, containers: [{name: slow, image: "example.com/slow:1"}]}
"""
POD_HOOK = """
apiVersion: v1
kind: Pod
metadata: {name: notify, annotations: {helm.sh/hook: post-upgrade}}
spec: {restartPolicy: Never, containers: [{name: notify, image: "example.com/notify:1"}]}
"""
MONITOR = "{apiVersion: monitoring.example.org/v1, kind: Scrape, metadata: {name: web}, spec: {port: http}}"
WEBHOOK = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: shop}
webhooks:
- name: v{{ .Chart.Version }}.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  timeoutSeconds: 1
  clientConfig: {url: "https://127.0.0.1:%d/"}
  rules: [{apiGroups: [apps], apiVersions: [v1], operations: ["*"], resources: [deployments]}]
"""
CHECKSUM = {"spec": {"template": {"metadata": {"annotations": {"checksum/settings": "2"}}}}}

HEALTHY = [
    variant("plain"),
    variant(
        "hooks-and-crds",
        files={
            "both/templates/wide.yaml": charts.CLUSTER_WIDE,
            "both/templates/monitor.yaml": MONITOR,
            "new/templates/pod.yaml": POD_HOOK,
            "old/crds/wheel.yaml": charts.CRD,
            "new/crds/wheel.yaml": charts.CRD.replace("integer", "integer, description: inches"),
        },
    ),
    # These follow the remedies for their mutants.
    variant(
        "account-is-kept",
        patch=MUTANTS["rollback-deletes-account"].patch,
        overlay=[
            {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "web", **KEEP}}
        ],
    ),
    variant(
        "account-is-a-hook",
        overlay=MUTANTS["hook-without-account"].overlay[1:],
        files={
            "new/templates/account.yaml": HOOK.replace(
                "pre-upgrade", 'pre-upgrade, helm.sh/hook-weight: "-1"'
            )
            % "before-hook-creation,hook-succeeded"
        },
    ),
    variant(
        "setting-with-checksum",
        patch=[
            *MUTANTS["setting-without-restart"].patch,
            {"kind": "StatefulSet", "patch": CHECKSUM},
        ],
    ),
]
KEPT_BEFORE_MOVE = variant(
    "crd-kept-before-move",
    files={
        "old/templates/wheel.yaml": charts.CRD.replace(
            ".com}", ".com, annotations: {helm.sh/resource-policy: keep}}"
        ),
        "new/crds/wheel.yaml": charts.CRD,
    },
)


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    home = Home(tmp_path_factory.mktemp("upgrades"))
    try:
        done = home.run("up", "--cluster", charts.CLUSTER)
        assert done.code == 0, done.stderr
        yield home
    finally:
        home.run("down", "--all")


@pytest.fixture(
    scope="module", params=[3, pytest.param(4, marks=pytest.mark.proof)], ids=["helm3", "helm4"]
)
def path(request):
    return path_with_helm(request.param)


def run_repository(home, folder, variants, path):
    """Commits the old version of each chart to the main branch, and tests the new ones in the work tree."""
    for mutant in variants:
        charts.write(folder / "charts" / mutant.name, mutant, "old")
    identity = ["-c", "user.name=Test", "-c", "user.email=test@example.com"]
    for words in (["init", "-b", "main"], ["add", "."], [*identity, "commit", "-m", "Add charts"]):
        processes.run(["git", *words], cwd=folder, timeout=60)

    shutil.rmtree(folder / "charts")
    for mutant in variants:
        charts.write(folder / "charts" / mutant.name, mutant, "new")

    arguments = ["chart", folder / "charts", "--cluster", charts.CLUSTER, "--out", folder / "out"]
    return home.run(*arguments, PATH=path, timeout=1100)


@pytest.fixture(scope="module")
def broken(home, path, tmp_path_factory):
    folder = tmp_path_factory.mktemp("broken")
    done = run_repository(home, folder, MUTANTS.values(), path)
    assert done.code == 1, done.stdout + done.stderr
    return results(folder / "out")


@pytest.mark.parametrize("name", MUTANTS)
def test_the_mutant_fails_with_its_cause(broken, name):
    detection.assert_detected(MUTANTS[name], broken)


def test_the_mutants_have_no_other_finding(broken):
    expected = [finding for mutant in MUTANTS.values() for finding in mutant.findings]
    findings = [finding for result in broken.values() for finding in result["findings"]]
    reported = [finding for finding in findings if finding["verdict"] in {"failed", "inconclusive"}]
    assert reported

    for finding in reported:
        if finding["code"] == "upgrade-fails":  # it follows from the mutant's own finding
            continue

        found = finding["subject"], finding["code"], finding["seen"]
        assert any(each.matches(*found) for each in expected), found


def test_a_stuck_hook_ends_long_before_helms_timeout(broken):
    steps = broken["AVL-REL-001"]["tables"]["release steps"]
    seconds = [row["seconds"] for row in steps if row["release"].startswith("hook-without-account")]
    assert 0 < max(seconds) < 100


def test_healthy_charts_pass_and_their_effects_are_listed(home, path, tmp_path):
    done = run_repository(home, tmp_path, HEALTHY, path)
    assert done.code == 0, done.stdout + done.stderr

    checks = results(tmp_path / "out")
    assert {checks[f"AVL-REL-00{number}"]["verdict"] for number in range(1, 8)} == {"passed"}

    # The restart, what the uninstall deletes and leaves, what Argo CD would change, and the placeholder.
    output = " ".join(done.stdout.split())
    for name in ("Deployment web", "Claim uploads", "Claim data-db-0", "Secret login", "Scrape"):
        assert name in output

    assert SIMULATED in output
    assert SIMULATED in (tmp_path / "out" / "index.html").read_text().partition("<details")[0]


def test_helm_3_refuses_a_hook_that_an_interrupted_upgrade_left(home, tmp_path):
    chart = variant("shop", files={"both/templates/hook.yaml": HOOK % "hook-succeeded"})
    done = home.run(*charts.write_pair(tmp_path, chart), PATH=path_with_helm(3))

    assert done.code == 1
    failures = detection.failures(results(tmp_path / "out")["AVL-REL-001"])
    assert failures == [("ServiceAccount shop/migrator", "hook-exists")]


@pytest.mark.parametrize(("major", "codes"), [(3, ["not-owned:kept"]), (4, [])])
def test_a_kept_crd_survives_its_move_and_only_helm_4_rolls_back(home, tmp_path, major, codes):
    home.run(*charts.write_pair(tmp_path, KEPT_BEFORE_MOVE), PATH=path_with_helm(major))

    checks = results(tmp_path / "out")
    assert checks["AVL-REL-002"]["verdict"] == "passed"
    assert detection.codes(checks["AVL-REL-001"]) == codes


def test_the_api_server_calls_no_webhook_of_the_chart(home, path, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as server:
        chart = variant(
            "shop", files={"both/templates/webhook.yaml": WEBHOOK % server.getsockname()[1]}
        )
        done = home.run(*charts.write_pair(tmp_path, chart), PATH=path)

        server.settimeout(0)
        with pytest.raises(BlockingIOError):
            server.accept()
    assert done.code == 0, done.stdout


def test_an_old_version_that_fails_is_no_pass_and_shows_no_secret(home, tmp_path):
    password = "correct-horse-7-battery"
    chart = variant("shop", files={"old/templates/no.yaml": "{{ fail .Values.db.greeting }}"})
    arguments = [*charts.write_pair(tmp_path, chart), "--set", f"db.greeting={password}"]
    done = home.run(*arguments, PATH=path_with_helm(4))

    checks = results(tmp_path / "out")
    assert done.code == 1
    assert checks["AVL-REL-001"]["verdict"] == "inconclusive"
    assert checks["AVL-REL-002"]["verdict"] == "not evaluated"
    assert checks["AVL-REL-003"]["verdict"] == "passed"  # on a first install of the new version

    files = [file.read_text() for file in (tmp_path / "out").iterdir() if file.is_file()]
    assert password not in "".join([done.stdout, done.stderr, *files])


def test_an_accepted_break_stays_accepted_in_the_next_run(home, tmp_path):
    """Each run has another namespace."""
    arguments = charts.write_pair(tmp_path, MUTANTS["selector-changed"])
    exports = ["--sarif", tmp_path / "out.sarif", "--junit", tmp_path / "junit.xml"]
    path = path_with_helm(4)
    assert home.run(*arguments, *exports, PATH=path).code == 1

    [result] = json.loads((tmp_path / "out.sarif").read_text())["runs"][0]["results"]
    assert result["ruleId"] == "AVL-REL-001"
    assert "spec.selector" in (tmp_path / "junit.xml").read_text()

    until = f"{clock.wall() + timedelta(days=7):%Y-%m-%d}"
    exceptions = ["--exceptions", tmp_path / "exceptions.yaml"]
    accept = ["accept", "release-refused", "--record", tmp_path / "out", "--until", until]
    accepted = home.run(*accept, "--reason", "documented", "--owner", "shop", *exceptions)
    assert accepted.code == 0, accepted.stderr

    done = home.run(*arguments, *exceptions, PATH=path)
    assert done.code == 0, done.stdout


def test_helm_cannot_replace_an_object_of_someone_else(home, path, tmp_path):
    """Helm deletes any object that has the name of a hook, and Helm 4 overwrites a CRD with that of crds/."""
    cluster = home.kept("c", Impact.DISRUPT)
    role = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole"}
    (tmp_path / "crd.yaml").write_text(charts.CRD.replace("size", "radius"))
    objects = cluster.apply([{**role, "metadata": {"name": "shop-hook"}}, tmp_path / "crd.yaml"])
    try:
        files = {
            "both/templates/wide.yaml": charts.CLUSTER_WIDE,
            "both/crds/wheel.yaml": charts.CRD,
        }
        home.run(*charts.write_pair(tmp_path, variant("shop", files=files)), PATH=path)

        assert results(tmp_path / "out")["AVL-REL-001"]["verdict"] == "inconclusive"
        for obj in objects:
            current = cluster.get(obj)
            assert current["metadata"]["uid"] == obj["metadata"]["uid"]
            assert current.get("spec") == obj.get("spec")
    finally:
        for obj in objects:
            cluster.delete(obj)


def test_recover_removes_a_release_that_was_killed_during_its_upgrade(
    home, path, tmp_path, monkeypatch
):
    cluster = home.kept("c")
    namespaces = cluster.resource("v1", "Namespace")
    eventually(lambda: not namespaces.list(fields="status.phase=Terminating"), timeout=120)
    before = everything(home.settled("c")).keys()

    files = {
        "both/templates/wide.yaml": charts.CLUSTER_WIDE,
        "both/crds/wheel.yaml": charts.CRD,
        "new/templates/slow.yaml": SLOW_HOOK,
    }
    monkeypatch.setenv("PATH", path)
    program = home.start(*charts.write_pair(tmp_path, variant("shop", files=files)))
    try:
        eventually(cluster.resource("batch/v1", "Job").list, what="the hook runs", timeout=180)
    finally:
        kill(program, group=True)

    left = {resource for resource, _, _ in everything(cluster).keys() - before}
    assert {"clusterroles.rbac.authorization.k8s.io", "persistentvolumes"} <= left

    done = home.run("recover")
    assert done.code == 0, done.stdout + done.stderr
    # The controller manager creates an account for a controller when that first acts.
    new = everything(home.kept("c")).keys() - before
    assert [key for key in new if key[:2] != ("serviceaccounts", "kube-system")] == []
    assert not home.processes(without="fleets")
    assert not list(home.temporary.glob("k8sha-*"))
