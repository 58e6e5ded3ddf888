"""The federation checks, and the broken Karmada set-ups that they must detect."""

from __future__ import annotations

from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.failover import federation_trials
from pytest_k8sha.checks.failover.federation_trials import lose_member
from pytest_k8sha.systems import karmada as system

MUTANTS = {
    mutant.name: mutant
    for mutant in mutants.load([system.SYSTEM.fixtures / "mutants" / "trials"]).values()
}
CHECKS = {
    "FLT-FED-001": federation_trials.check_placement,
    "FLT-FED-002": federation_trials.check_weights,
    "FLT-FED-003": lambda engine, judge: federation_trials.check_member_loss(
        lose_member(engine), judge
    ),
    "FLT-FED-004": lambda engine, judge: federation_trials.check_member_return(
        lose_member(engine), judge
    ),
    "FLT-FED-005": federation_trials.check_drift,
    "FLT-FED-006": federation_trials.check_hub_loss,
    "FLT-FED-007": federation_trials.check_discovery,
}
