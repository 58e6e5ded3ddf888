"""`k8sha check` on dumps of real clusters, and on snapshots of clusters that were made of public charts.

The expectations follow the model-labelled descriptions that come with the data.
"""

from __future__ import annotations

import os
import shutil
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import pytest

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.results import load
from pytest_k8sha.results.answers.model import RunAnswers, RunQuestion, ShortAnswer
from pytest_k8sha.results.answers.questions import run_answers
from pytest_k8sha.results.problems import Consequence, Problem, problems, todo_list
from tests import third_party
from tests.integration.helpers.commands import COMMAND, Home

pytestmark = pytest.mark.timeout(900)

DUMPS = ("gke-1.14", "k3s-1.32", "kurl-1.23", "openshift-aws", "openshift-azure")
SNAPSHOTS = ("public-charts", "well-run", "third")
CHECK = ("check", "--no-rehearse-patches", "--api-only")
WITHOUT_NETWORK = ("unshare", "-n", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")

BROKEN = {
    "gke-1.14": {
        "adservice",
        "recommendationservice",
        "book-app-svc",
        "gke-kubevious-samples-pool-2-d17eaa99-95cn",
    },
    "kurl-1.23": {"velero"},
    "openshift-azure": {"image-caching-operator"},
}
"""The names of the objects that are really broken. On the other clusters, nothing is."""

ON_FIRST_SCREEN = {
    "gke-1.14": [
        "hipster/adservice",
        "node-overloaded",
        "kube-dns",
        "too-few-nodes",
        "sock-shop/user-db",
    ],
    "k3s-1.32": [
        "single-node",
        "no-backup-tool",
        "traefik/traefik",
        "no-default-deny",
        "no-pod-security",
    ],
    "kurl-1.23": [
        "control-plane-lost",
        "replicas-share-node",
        "velero/velero",
        "backups-inside-cluster",
        "single-replica",
    ],
    "openshift-aws": [
        "control-plane-lost",
        "alertmanager-main",
        "no-etcd-backup",
        "csi-snapshot-controller",
    ],
    "openshift-azure": ["image-caching-operator", "alertmanager-main", "no-etcd-backup"],
    "public-charts": [
        "payments/postgresql-primary",
        "single-dns-pod",
        "data/ci",
        "no-default-deny",
        "payments/api",
    ],
    "well-run": [
        "bank/ledger-db",
        "single-replica",
        "rabbitmq/rabbitmq",
        "mastodon/mastodon-web",
        "no-default-deny",
    ],
    "third": [
        "openbao/openbao",
        "traefik/traefik",
        "database-high",
        "harbor/harbor-database",
        "loki/loki",
    ],
}
"""The objects and entry ids by which the first screen shows the most important points of a cluster."""


@dataclass
class Checked:
    screen: str
    problems: list[Problem]
    answers: RunAnswers


def check_dump(name, home):
    """A dump has real addresses, so its server starts only without a network."""
    dump = third_party.data(f"dumps/{name}.jsonl.gz")
    server = Path(os.environ.get("K8SHA_RIG", ""), "serve-dump")
    if not server.exists():
        pytest.skip("not run: K8SHA_RIG does not name a folder that has serve-dump")
    if not can_disable_network():
        pytest.skip("not run: this user cannot create a network namespace")

    return processes.run(
        [*WITHOUT_NETWORK, server, dump, "--", *COMMAND, *CHECK],
        env=home.env | {"K8SHA_MIRROR": "none"},
        cwd=home.work,
        timeout=600,
        check=False,
    )


def can_disable_network():
    if not shutil.which("unshare"):
        return False
    return processes.run([*WITHOUT_NETWORK, "true"], timeout=30, check=False).code == 0


def check_snapshot(name, home):
    snapshot = third_party.data(f"clusters/{name}.jsonl")
    return home.run(*CHECK, f"--cluster=prod=twin,snapshot={snapshot}", timeout=600)


@pytest.fixture(scope="module")
def checked(tmp_path_factory):
    """Returns the outcome for a cluster, which is checked once."""

    @cache
    def check(name):
        home = Home(tmp_path_factory.mktemp(name, numbered=False))
        done = check_dump(name, home) if name in DUMPS else check_snapshot(name, home)
        (home.base / "screen.txt").write_text(done.stdout)
        assert done.code == 1, done.stdout + done.stderr

        model = load([home.work / "k8sha-out" / "record.jsonl"])
        every = problems(model)
        without_suggestions = [problem for problem in every if not problem.suggestion]
        return Checked(done.stdout, without_suggestions, run_answers(model, every))

    return check


@pytest.mark.parametrize("name", DUMPS + SNAPSHOTS)
def test_only_what_is_broken_is_reported_as_broken(checked, name):
    broken = [p for p in checked(name).problems if p.consequence is Consequence.BROKEN]

    assert {problem.ref.name for problem in broken} == BROKEN.get(name, set())


@pytest.mark.parametrize("name", DUMPS + SNAPSHOTS)
def test_the_first_screen_has_the_most_important_points(checked, name):
    screen = checked(name).screen

    assert [point for point in ON_FIRST_SCREEN[name] if point not in screen] == []


@pytest.mark.parametrize("name", DUMPS + SNAPSHOTS)
def test_the_answers_do_not_promise_too_much(checked, name):
    """None has a standby, or backups of all its data. Only Azure's survives the loss of each zone."""
    answers = checked(name).answers
    survives = ShortAnswer.YES if name == "openshift-azure" else ShortAnswer.NO

    assert list(answers) == list(RunQuestion)
    assert answers[RunQuestion.SURVIVAL].short is survives
    assert answers[RunQuestion.TAKEOVER].short is not ShortAnswer.YES
    assert answers[RunQuestion.DATA].short is not ShortAnswer.YES


def test_gke_has_few_problems_and_starts_with_its_outages_and_its_overloaded_node(checked):
    found = checked("gke-1.14").problems

    first = [problem for entry in todo_list(found)[:3] for problem in entry.problems]

    assert len(found) <= 40
    assert {"adservice", "recommendationservice"} <= {problem.ref.name for problem in first}
    assert "node-overloaded" in {problem.cause for problem in first}
