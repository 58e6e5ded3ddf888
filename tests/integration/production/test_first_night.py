"""The first nightly run after an upgrade of k8sha brings no false news about a cluster that has not changed."""

from __future__ import annotations

import json
from dataclasses import dataclass

import pytest

from pytest_k8sha.clusters.capabilities import ANNOTATION_COPY_OF
from pytest_k8sha.clusters.providers.local.nodes import connect
from pytest_k8sha.nightly.baseline import Baseline, ClusterBaseline
from pytest_k8sha.results import exceptions, load
from pytest_k8sha.results.findings import Offender, offenders
from pytest_k8sha.results.model import ReportModel
from tests import third_party
from tests.conftest import kept
from tests.old_releases import Release, checkout

COMMITS = ("baba65ff", "bfd37659")
NIGHTLY = ("nightly", "--cluster", "prod=context:prod,metadata_service=none")

SERVICE_ACCOUNTS = {"TEN-ACC-001", "TEN-ACC-002", "TEN-ACC-009"}

TRULY_NEW = {
    ("public-charts", "baba65ff"): {"AVL-DNS-001", "AVL-HAP-001", "RST-COV-001"},
    ("public-charts", "bfd37659"): {"RST-COV-001"},
    ("well-run", "baba65ff"): {"AVL-CFG-002", "RST-COV-001", "RST-VEL-009", *SERVICE_ACCOUNTS},
    ("well-run", "bfd37659"): {"AVL-CFG-002", "RST-COV-001", "RST-VEL-009", *SERVICE_ACCOUNTS},
}
"""The checks with news. Neither commit looked for claims without a backup, or judged service accounts where no user has
a RoleBinding. baba65ff evaluated the cluster DNS only on real nodes. It also passed an HAProxy whose configuration file
is empty, as it is in a snapshot; that is inconclusive now. Neither commit judged the age of a schedule's last backup
without a restore plan, and no Velero runs in the copy of well-run. Neither applied the linter's rules to a cluster,
and a Service of well-run selects pods by their version."""


@dataclass
class Upgrade:
    """The baselines around the first night of this release, and what that night found."""

    before: ClusterBaseline
    after: ClusterBaseline
    tonight: ReportModel
    new_ids: set[str]
    rules: list[exceptions.Rule]
    """One exception for each finding of the earlier night, as that release wrote it."""
    truly_new: set[str]

    @property
    def new(self) -> list[Offender]:
        return [finding for finding in offenders(self.tonight) if finding.id in self.new_ids]


@pytest.fixture(scope="module")
def releases(tmp_path_factory):
    folder = tmp_path_factory.mktemp("releases")
    return {commit: checkout(commit, folder / commit) for commit in COMMITS}


@pytest.fixture(scope="module", params=["public-charts", "well-run"])
def production(request, releases, tmp_path_factory):
    """The name of a snapshot, and the environment for a cluster that has its objects."""
    snapshot = third_party.data(f"clusters/{request.param}.jsonl")
    state = tmp_path_factory.mktemp("state")
    with kept(state, f"prod=twin,snapshot={snapshot}") as cluster:
        # It stands for a user's own cluster, on which all checks run, and not for a copy.
        namespaces = connect(cluster.kubeconfig, state).resource("v1", "Namespace")
        namespaces.patch("kube-system", {"metadata": {"annotations": {ANNOTATION_COPY_OF: None}}})

        yield request.param, cluster.env | {"KUBECONFIG": str(cluster.kubeconfig)}


@pytest.fixture(scope="module")
def upgrades(production):
    """The upgrades that have run on the current cluster, by commit."""
    return {}


# With the scope "module", pytest would order the tests by commit too, and start a cluster twice.
@pytest.fixture(params=COMMITS)
def upgrade(request, production, releases, upgrades, tmp_path):
    commit = request.param
    if commit not in upgrades:
        name, env = production
        upgrades[commit] = run_upgrade(
            releases[commit], tmp_path, env, TRULY_NEW.get((name, commit), set())
        )
    return upgrades[commit]


def run_upgrade(old, folder, env, truly_new):
    """Runs a night of the old release, lets it accept all findings, and runs a night of this one in the same store."""

    def baseline():
        return Baseline.model_validate_json(
            (folder / "k8sha-records" / "baseline.json").read_bytes()
        ).of("prod")

    old.run(*NIGHTLY, "--night=old", "--out=old", cwd=folder, env=env)
    before = baseline()

    listed = json.loads(old.run("accept", "--record=old", "--json", cwd=folder, env=env).stdout)
    ids = [finding["id"] for finding in listed if finding["subject"]]
    terms = ["--until=2999-01-01", "--reason=known", "--owner=ops", "--exceptions=accepted.yaml"]
    old.run("accept", "--record=old", *ids, *terms, cwd=folder, env=env)

    Release().run(*NIGHTLY, "--night=new", "--out=new", cwd=folder, env=env)
    (sarif,) = json.loads((folder / "new" / "findings.sarif").read_text("utf-8"))["runs"]
    new = [result for result in sarif["results"] if result.get("baselineState") == "new"]

    return Upgrade(
        before=before,
        after=baseline(),
        tonight=load([folder / "new" / "record-prod.jsonl"]),
        new_ids={result["partialFingerprints"]["k8shaFinding/v1"] for result in new},
        rules=exceptions.read(folder / "accepted.yaml"),
        truly_new=truly_new,
    )


def test_only_what_the_earlier_release_did_not_look_for_is_new(upgrade):
    """Both nights are complete and find much, so that the comparison can fail."""
    assert (upgrade.before.night, upgrade.after.night) == ("old", "new")
    assert min(len(upgrade.before.findings), len(upgrade.after.findings)) > 100

    lost_their_verdict = set(upgrade.after.unjudged) - set(upgrade.before.unjudged)
    assert {finding.check for finding in upgrade.new} | lost_their_verdict == upgrade.truly_new


def test_no_finding_stays_open_without_being_checked_again(upgrade):
    """A subject to which its check no longer applies is closed."""
    found = {finding.id for finding in offenders(upgrade.tonight)}

    assert [(f.check, f.subject) for f in upgrade.after.findings if f.id not in found] == []


def test_the_exceptions_cover_all_that_is_not_new(upgrade):
    """An exception is unused only if its finding is gone, and then the advice is to remove it."""
    outcome = exceptions.apply(upgrade.tonight, upgrade.rules)

    assert {
        finding.id for finding in offenders(upgrade.tonight) if not finding.accepted
    } == upgrade.new_ids
    assert [
        (rule.label, why)
        for rule, why in outcome.unused
        if not why.endswith("remove the exception")
    ] == []
