"""Applying all patches creates no new problem, on clusters that were made of public charts."""

from __future__ import annotations

import json

import pytest

from pytest_k8sha.clusters.capabilities import ANNOTATION_COPY_OF
from pytest_k8sha.clusters.providers.local.nodes import connect
from pytest_k8sha.core.fix import Change
from tests import third_party
from tests.conftest import kept
from tests.integration.helpers.commands import Home
from tests.mutants import fix_proof


class Production:
    """A cluster, and a user who checks it and applies patches."""

    def __init__(self, home, cluster, client):
        self._home = home
        self._kubeconfig = cluster.kubeconfig
        self._client = client
        self._applied = []

    def check(self, name, *options):
        done = self._home.run(
            "check", f"--out={name}", *options, timeout=1500, KUBECONFIG=str(self._kubeconfig)
        )
        assert done.code in {0, 1}, done.stderr
        return fix_proof.problems_in(self._home.work / name)

    def apply(self, record, problems):
        """Applies the patches of these problems, also those that are meant for Helm, and waits for the rollouts."""
        ids = [problem.id for problem in problems if problem.fix]
        done = self._home.run("fix", *ids, f"--record={record}", "--json")
        assert ids
        assert done.code == 0, done.stderr

        for step in json.loads(done.stdout)["fixes"]:
            for fields in step["changes"]:
                del fields["command"]
                change = Change(**fields)
                if change not in self._applied:  # an object can be created only once
                    fix_proof.apply([change], self._kubeconfig)
                    self._applied.append(change)

        fix_proof.await_rollouts(self._client)


@pytest.fixture(params=["public-charts", "well-run"])
def production(request, tmp_path):
    snapshot = third_party.data(f"clusters/{request.param}.jsonl")
    home = Home(tmp_path)
    with kept(tmp_path / "cluster", f"prod=twin,snapshot={snapshot}") as cluster:
        # It stands for a user's own cluster, on which all checks run, and not for a copy.
        client = connect(cluster.kubeconfig, tmp_path / "cluster")
        not_a_copy = {"metadata": {"annotations": {ANNOTATION_COPY_OF: None}}}
        client.resource("v1", "Namespace").patch("kube-system", not_a_copy)

        yield Production(home, cluster, client)


def open_problems(listed):
    return [problem for problem in listed if not problem.suggestion]


def test_all_patches_together_create_no_new_problem(production):
    """First the patches of the problems are applied, and then those of the suggestions as well."""
    before = production.check("before")

    production.apply("before", open_problems(before))
    after_problems = production.check("problems", "--no-rehearse-patches")

    production.apply("before", before)
    after_suggestions = production.check("suggestions", "--no-rehearse-patches")

    fix_proof.assert_no_new_problem(before, after_problems)
    fix_proof.assert_no_new_problem(before, after_suggestions)
    fix_proof.assert_no_new_problem(after_problems, after_suggestions)

    # The patches took effect.
    assert len(open_problems(after_problems)) < len(open_problems(before))
    assert len(after_suggestions) < len(after_problems)
