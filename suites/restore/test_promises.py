"""The objectives of the BIA file: consistent, feasible with the recovery strategies, and met by measurements."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.restore import bia

test_promises_fit_together = include(bia.check_real_dependencies)
test_strategies_suffice = include(bia.check_strategies)
test_promises_were_kept = include(bia.check_measured_recoveries)
test_availability_was_kept = include(bia.check_availability)
