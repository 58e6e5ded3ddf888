"""All cases, in the order in which they are applied: each good set-up, and then its mutants."""

from tests.properties.helpers import core_setups, setups
from tests.properties.helpers.exemptions import UNUSED_MUTANTS
from tests.properties.helpers.setups import Case


def _cases_of(setup):
    cases = [Case(setup), *(Case(setup, mutant) for mutant in setup.mutants)]
    return [case for case in cases if str(case) not in UNUSED_MUTANTS]


QUICK_SETUPS = [*core_setups.SETUPS, *setups.of_systems()]
"""Those from which the sample is drawn. They need nothing but the shared control plane."""
SETUPS = [*QUICK_SETUPS, core_setups.HEALTH]
CASES = [case for setup in SETUPS for case in _cases_of(setup)]
