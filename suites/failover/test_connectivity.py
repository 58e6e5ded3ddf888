"""Whether the pods of each cluster resolve and reach the declared services. Each cluster gets one probe pod."""

from pytest_k8sha.checks.failover import service_reachability
from pytest_k8sha.core.catalogue.declaration import include

test_every_service_is_reachable_from_each_cluster = include(service_reachability.check_reachability)
