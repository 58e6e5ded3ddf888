"""The objectives of the BIA file: consistent, feasible with the recovery strategies, and met by measurements."""

from pytest_k8sha.checks.restore import bia
from pytest_k8sha.core.catalogue.declaration import include

test_no_rto_is_shorter_than_that_of_a_dependency = include(bia.check_real_dependencies)
test_recovery_strategies_can_meet_the_objectives = include(bia.check_strategies)
test_measured_recoveries_meet_the_objectives = include(bia.check_measured_recoveries)
test_availability_meets_its_objective = include(bia.check_availability)
