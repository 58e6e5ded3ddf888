"""A short proof of each suite on real clusters: a few checks pass on the good set-up and fail on a mutant."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.core.settings import bundled
from tests import detection
from tests.mutants.rig import HOMES, OPTIONS, PATIENT, Rig
from tests.mutants.setups import GOOD_PLAN

SAMPLES = {
    "tenancy": ["view-everywhere", "quota-no-limits"],
    "availability": ["budget-requires-all", "all-on-one-node"],
    "failover": ["node-never-reported", "system-workload-down"],
    "restore": ["manifests-object-changed", "manifests-definition-missing"],
}
"""None of them needs a program that `ci/demo` has not installed."""


@pytest.fixture(scope="module")
def rig(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rig]:
    """With one control-plane member instead of three, and one cluster for tenancy and failover: none of these checks
    needs more, and each API server costs CPU time."""
    with pytest.MonkeyPatch.context() as patch:
        for suite in ("availability", "restore"):
            patch.setitem(OPTIONS, suite, {**PATIENT, "nodes": 3})
        patch.setitem(OPTIONS, "tenancy", OPTIONS["failover"])
        patch.setitem(HOMES, "failover", "tenancy")
        with closing(Rig(tmp_path_factory.mktemp("rig"))) as small:
            yield small


@pytest.fixture(scope="module")
def runs(rig: Any) -> dict[str, Any]:
    """The mutants of each suite, and the runs on them and on the good set-up, all started."""
    catalogue = mutants.load([bundled("fixtures", "mutants")])
    batches = {
        "tenancy": rig.aliases,
        "availability": rig.batch,
        "failover": rig.fleets,
        "restore": rig.aliases,
    }
    started = {}
    for suite, names in SAMPLES.items():
        broken = [catalogue[f"{suite}/{name}"] for name in names]
        checks = sorted({check for mutant in broken for check in mutant.checks})
        good = Mutant(title="the good set-up", checks=checks, name="good", suite=suite)
        # No S3 service is needed.
        good.plan = {"manifests": GOOD_PLAN["manifests"]} if suite == "restore" else {}
        started[suite] = (
            broken,
            rig.submit(suite, rig.mutant, good),
            rig.submit(suite, batches[suite], broken),
        )
    return started


@pytest.mark.parametrize("suite", SAMPLES)
def test_checks_pass_on_the_good_set_up_and_fail_on_mutants(
    suite: str, runs: dict[str, Any]
) -> None:
    """The same checks give both verdicts, so neither verdict is an accident of the set-up."""
    broken, good_run, broken_run = runs[suite]
    good, outcomes = good_run.result(timeout=600), broken_run.result(timeout=600)
    for mutant in broken:
        for check in mutant.checks:
            assert set(good.verdicts(check)) == {"passed"}, f"{check}\n{good.output[-4000:]}"
            assert "failed" in outcomes[mutant.name].verdicts(check), (
                f"{check}\n{outcomes[mutant.name].output[-4000:]}"
            )
        detection.assert_detected(mutant, outcomes[mutant.name].findings())
