"""Cilium's cluster mesh: the identities of the clusters, and their global Services. Read-only."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.cilium import checks as cilium

test_global_services_are_annotated = include(cilium.check_global_services)
test_clusters_share_their_services = include(cilium.check_mesh)
