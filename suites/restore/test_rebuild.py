"""A rebuild of the cluster: what nothing would recreate, and what would stop a recovery."""

from pytest_k8sha.checks.restore.rebuild import checks as rebuild
from pytest_k8sha.core.catalogue.declaration import include

test_something_would_recreate_each_object = include(rebuild.check_recreation)
test_nothing_would_stop_a_recovery = include(rebuild.check_recovery)
