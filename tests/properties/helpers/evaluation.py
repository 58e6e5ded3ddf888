"""Runs a check on a recording, as a read-only run on an existing cluster does."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import cache
from types import SimpleNamespace

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters import capabilities
from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups import plan
from pytest_k8sha.models.usage.history import UsageHistory
from pytest_k8sha.models.workloads import inventory
from pytest_k8sha.plugin.collection.requirements import _require_capabilities
from pytest_k8sha.plugin.fixture_support import inline_checks
from pytest_k8sha.plugin.options import Options
from tests.conftest import skip_pauses
from tests.properties.helpers.recording import Recording, Replay, Variation

READER = "r-reader"
"""The id of the run whose requests are replayed. It owns none of the objects."""

find_check = cache(inline_checks.find)


@dataclass
class Outcome:
    verdict: Verdict
    reason: str
    findings: list
    error: K8shaError | None
    resources: set[str]
    """The resources that the check requested."""
    objects: list[dict]
    """The objects that it received."""


class RecordedCase:
    """A case that is on the lab's cluster. ``outcomes`` has the result of each check without a variation."""

    def __init__(self, case, lab, config):
        self.case = case
        self.lab = lab
        self.config = config
        self.recording = Recording()
        self._shared_outcomes = {}
        self.outcomes = {check: self.evaluate(check) for check in case.checks}

    def evaluate(self, check_id, **variation):
        """Runs a check. The arguments are the fields of `Variation`."""
        if not self.case.setup.shares_fixtures:
            return self._run([check_id], Variation(**variation))[check_id]

        key = repr(variation)
        if key not in self._shared_outcomes:
            self._shared_outcomes[key] = self._run(self.case.checks, Variation(**variation))
        return self._shared_outcomes[key][check_id]

    def _run(self, check_ids, variation):
        """Runs checks with one set of fixtures, and returns their outcomes by id."""
        replay = Replay(self.recording, variation)
        values = {"case": self.case, "lab": self.lab, "variation": variation}

        with pytest.MonkeyPatch.context() as patch, ExitStack() as stack:
            _install(replay, patch)
            # Real servers need real pauses.
            has_servers = self.case.setup.environment or self.case.setup.starts_copies
            if not has_servers:
                skip_pauses(patch)
            outcomes = {check: self._run_check(check, replay, values, stack) for check in check_ids}

        if self.case.setup.reads_every_kind:
            replay.resources.intersection_update(self.lab.resources())
        return outcomes

    def _run_check(self, check_id, replay, values, stack):
        check = find_check(check_id)
        judge = values["judge"] = Judge()
        error = None

        fixtures = {**check.fixtures, **FIXTURES, **self.case.setup.fixtures}
        outer = SimpleNamespace(config=self.config)
        suite = inline_checks.SuiteFixtures(outer, fixtures, values, stack)
        try:
            if check.spec.requires:
                cluster = suite.getfixturevalue("cluster")
                _require_capabilities(cluster, cluster.name, check.spec.requires)
            suite.call(check.function)
        except K8shaError as caught:
            error = caught

        verdict, reason = judge.conclude(error)
        # As in a record, a check that went on without a kind is unfinished.
        error = judge.gaps.ending(error)
        return Outcome(verdict, reason, judge.findings, error, replay.resources, replay.objects)


def _install(replay, patch):
    """Sends the reader's requests to the replay, and stops the wall clock at the time of the recording."""
    send = Client._send

    def send_or_replay(client, *request, stream):
        # The reader's connections with a higher ceiling go to a copy that it has started.
        if client.guard.run.id == READER and client.guard.ceiling is Impact.OBSERVE:
            return replay.send(client, *request)
        return send(client, *request, stream=stream)

    patch.setattr(Client, "_send", send_or_replay)
    if replay.variation.times_out:
        patch.setattr(capabilities, "RETRY_TIMEOUT", 0)  # a retry would time out too

    moment = replay.recording.time + replay.variation.seconds_later
    patch.setattr(clock, "epoch", lambda: moment)
    patch.setattr(clock, "wall", lambda: datetime.fromtimestamp(moment, UTC))

    # A recording does not change, so waiting for its workloads is useless.
    patch.setattr(inventory, "SETTLE", 0)


def reader(admin):
    """Returns a cluster as a read-only run has it, with empty caches."""
    cluster = Cluster(
        replace(admin.state, made=False),
        admin.provider,
        run=replace(admin.run, id=READER),
        private=admin.private,
        ceiling=Impact.OBSERVE,
    )
    cluster.retries.enabled = True
    return cluster


def _restore_plan(case):
    for file in case.setup.files:
        path = file.with_name("restore-plan.yaml")
        if path.exists():
            return plan.load(path)
    return plan.Plan()


FIXTURES = {
    "_observing_judge": lambda judge: judge,
    "cluster": lambda lab: reader(lab.cluster),
    "namespaces": lambda: [],  # noqa: PIE807 - a fixture needs a signature
    "k8sha_options": lambda request: Options.of(request.config),
    "restore_plan": _restore_plan,
    "usage_history": lambda: UsageHistory(now=clock.epoch()),
}
"""Replace the fixtures that need the plugin's session."""
