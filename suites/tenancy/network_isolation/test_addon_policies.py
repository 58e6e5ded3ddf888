"""The policies of network add-ons are valid, and select pods. Read-only."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.calico import checks as calico
from pytest_k8sha.systems.cilium import checks as cilium

test_cilium_policies_have_an_effect = include(cilium.check_policies)
test_calico_policies_have_an_effect = include(calico.check_policies)
