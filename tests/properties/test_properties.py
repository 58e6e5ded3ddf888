"""Three properties of all read-only checks, on every good set-up and mutant. See docs/writing-checks.md."""

from __future__ import annotations

import os
import random
from contextlib import closing

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.model import Run, Verdict
from pytest_k8sha.core.wait import eventually
from tests.conftest import kept
from tests.properties.helpers import exemptions
from tests.properties.helpers.cases import CASES, QUICK_SETUPS
from tests.properties.helpers.evaluation import RecordedCase
from tests.properties.helpers.lab import CLUSTER, TIMEOUT, Lab
from tests.properties.helpers.properties import PROPERTIES

SEED = int(os.environ.get("K8SHA_TEST_SEED", "1"))
SAMPLED_SETUPS = 5


def sample():
    """Returns a few good set-ups, with one mutant of each, and a mutant of the workloads."""
    generator = random.Random(SEED)  # noqa: S311 - not a secret
    chosen = []
    for setup in generator.sample(QUICK_SETUPS, SAMPLED_SETUPS):
        good, *mutants = (case for case in CASES if case.setup is setup)
        chosen += [good, generator.choice(mutants)]

    # Most checks share the fixtures of this set-up.
    of_workloads = [case for case in CASES if case.setup.name == "workloads" and case.mutant]
    return [*chosen, generator.choice(of_workloads)]


def marked_cases():
    sampled = sample()
    for case in CASES:
        marks = [] if case in sampled else [pytest.mark.slow]
        if case.setup.starts_copies:  # each variation starts a control plane
            marks.append(pytest.mark.timeout(1800))
        yield pytest.param(case, marks=marks, id=str(case))


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    folder = tmp_path_factory.mktemp("properties")
    with kept(folder / "kept", CLUSTER) as local:
        run = Run("r-lab", "test", 2**31)
        cluster = Cluster(local.state, LocalProvider(), run=run, private=folder)
        with closing(Lab(cluster)) as started:
            yield started


def record(case, lab, config):
    """Applies and records a case. A mutant is recorded once it fails, or the properties would prove nothing."""
    lab.load(case)
    recorded = None

    def undetected():
        nonlocal recorded
        recorded = RecordedCase(case, lab, config)
        return {
            check: outcome.reason
            for check, outcome in recorded.outcomes.items()
            if case.mutant and outcome.verdict is not Verdict.FAILED
        }

    eventually(undetected, accept=lambda checks: not checks, what=f"{case} fails", timeout=TIMEOUT)
    return recorded


@pytest.mark.parametrize("case", list(marked_cases()))
def test_the_properties_hold(case, lab, pytestconfig):
    recorded = record(case, lab, pytestconfig)

    violations = []
    for check in case.checks:
        for violations_of in PROPERTIES:
            name = violations_of.__name__
            for variation, detail in violations_of(recorded, check):
                if not exemptions.is_exempt(name, check, variation):
                    violations.append(f"{name}: {check} with {variation}: {detail}")

    assert not violations, "\n".join(violations)
