"""Whether the pods of each cluster resolve and reach the declared services. Each cluster gets one probe pod."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.failover import service_reachability

test_every_service_is_reachable_from_each_cluster = include(service_reachability.check_reachability)
