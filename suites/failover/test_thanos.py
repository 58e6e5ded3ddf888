"""The objects of the Prometheus Operator that make up a global view with Thanos. Read-only."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.thanos import checks as thanos

test_ruler_can_query = include(thanos.check_ruler)
test_series_name_their_cluster = include(thanos.check_external_labels)
