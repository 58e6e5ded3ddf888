"""All cases, in the order in which they are applied: each good set-up, and then its mutants."""

from tests.properties.helpers import (
    backup_setups,
    copy_setups,
    core_setups,
    fleet_setups,
    monitoring_setups,
    setups,
    velero_setups,
)
from tests.properties.helpers.exemptions import UNUSED_MUTANTS
from tests.properties.helpers.setups import Case


def _cases_of(setup):
    cases = [Case(setup), *(Case(setup, mutant) for mutant in setup.mutants)]
    return [case for case in cases if str(case) not in UNUSED_MUTANTS]


QUICK_SETUPS = [*core_setups.SETUPS, *setups.of_systems()]
"""Those from which the sample is drawn. They need nothing but the shared control plane."""
SETUPS = [
    *QUICK_SETUPS,
    core_setups.TENANCY,
    core_setups.HEALTH,
    *fleet_setups.SETUPS,
    *monitoring_setups.SETUPS,
    *backup_setups.SETUPS,
    *velero_setups.SETUPS,
    *copy_setups.SETUPS,
]
CASES = [case for setup in SETUPS for case in _cases_of(setup)]
