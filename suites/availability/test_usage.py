"""What is close to its limit."""

from pytest_k8sha.checks.availability.usage import checks as usage
from pytest_k8sha.core.catalogue.declaration import include

test_containers_are_below_their_limits = include(usage.check_containers)
test_no_node_or_volume_is_nearly_full = include(usage.check_nodes_and_volumes)
test_pod_slots_addresses_and_quotas_have_headroom = include(usage.check_limits_from_status)
