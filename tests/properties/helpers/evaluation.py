"""Runs a check on a recording, as a read-only run on an existing cluster does."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import cache
from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.disaster_recovery.backup import plan
from pytest_k8sha.plugin import inline_checks
from pytest_k8sha.plugin.options import Options
from pytest_k8sha.plugin.requirements import _require_capabilities
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.usage.history import UsageHistory
from pytest_k8sha.rules.workloads import inventory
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
        self.outcomes = {check: self.evaluate(check) for check in case.checks}

    def evaluate(self, check_id, **variation):
        """Runs a check. The arguments are the fields of `Variation`."""
        check = find_check(check_id)
        replay = Replay(self.recording, Variation(**variation))
        judge = Judge()
        error = None

        with pytest.MonkeyPatch.context() as patch, ExitStack() as stack:
            _install(replay, patch)
            fixtures = {**check.fixtures, **FIXTURES, **self.case.setup.fixtures}
            values = {"judge": judge, "case": self.case, "lab": self.lab}
            outer = SimpleNamespace(config=self.config)
            request = inline_checks._Request(outer, fixtures, values, stack)
            try:
                if check.spec.requires:
                    cluster = request.getfixturevalue("cluster")
                    _require_capabilities(cluster, cluster.name, check.spec.requires)
                request.call(check.function)
            except K8shaError as caught:
                error = caught

        verdict, reason = judge.conclude(error)
        return Outcome(verdict, reason, judge.findings, error, replay.resources, replay.objects)


def _install(replay, patch):
    """Sends the reader's requests to the replay, and stops the wall clock at the time of the recording."""
    send = Client._send

    def send_or_replay(client, *request, stream):
        if client.guard.run.id == READER:
            return replay.send(client, *request)
        return send(client, *request, stream=stream)

    patch.setattr(Client, "_send", send_or_replay)

    moment = replay.recording.time + replay.variation.seconds_later
    patch.setattr(clock, "epoch", lambda: moment)
    patch.setattr(clock, "wall", lambda: datetime.fromtimestamp(moment, UTC))

    # A recording does not change, so waiting for its workloads is useless.
    patch.setattr(inventory, "YOUNG", float("-inf"))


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
    "cluster": lambda lab: reader(lab.cluster),
    "namespaces": lambda: [],  # noqa: PIE807 - a fixture needs a signature
    "k8sha_options": lambda request: Options.of(request.config),
    "restore_plan": _restore_plan,
    "usage_history": lambda: UsageHistory(now=clock.epoch()),
}
"""Replace the fixtures that need the plugin's session."""
