"""What is close to its limit."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability.usage import checks as usage

test_containers_are_below_their_limits = include(usage.check_containers)
test_nodes_and_volumes_have_room = include(usage.check_nodes_and_volumes)
test_slots_addresses_quotas_and_start_times_have_room = include(usage.check_limits_from_status)
