"""The rules, monitors and servers of the Prometheus Operator. Read-only."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.prometheus import checks as prometheus

test_rules_can_fire = include(prometheus.check_rules)
test_rules_and_monitors_are_loaded = include(prometheus.check_loaded)
test_prometheus_is_redundant = include(prometheus.check_redundancy)
test_prometheus_is_available = include(prometheus.check_servers)
test_alertmanager_keeps_its_silences = include(prometheus.check_silences)
