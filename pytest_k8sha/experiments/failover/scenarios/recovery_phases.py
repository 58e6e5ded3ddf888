"""Splits the recovery time of a failover into phases.

The samples show all but the time of the mechanism's decision, which comes from polling its status.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.backups.reliability import Rta
from pytest_k8sha.experiments.probes.interval import Interval

if TYPE_CHECKING:
    from pytest_k8sha.experiments.failover.scenarios.trial import Trial


def parts(trial: Trial) -> Rta:
    """Returns the phases of the recovery. The fault is detected when the first user request fails, decided when the
    mechanism reports another active member, and verified when the users' data have been read there.

    Raises `Inconclusive` if one of these events was not observed.
    """
    loss = trial.fault
    first = trial.first
    restored = trial.given.start if trial.given else inf
    recovery = trial.recovery()
    served = loss.start + recovery.hi
    failures = [*trial.reads.failures, *trial.writes.failures]
    failed = [sample.done for sample in failures if loss.start <= sample.done < restored]
    if not failed:
        raise Inconclusive("no user request failed, so there was nothing to recover from")
    if not recovery.bounded or served > restored:
        raise Inconclusive(f"the service did not recover while {first} was down")
    if trial.watch is None or not trial.read:
        raise Inconclusive(f"the users' data could not be read while {first} was down")

    decided = trial.watch.decided(first, loss.start, restored)
    if decided.lo > served:
        raise Inconclusive(
            f"the mechanism still reported {first} as active after another member had served users"
        )

    # If another member served users, the decision came before that, even if the status reported it later.
    decided = Interval(decided.lo, min(decided.hi, served))
    return Rta.between(trial.inject, min(failed), decided, recovery, trial.read)
