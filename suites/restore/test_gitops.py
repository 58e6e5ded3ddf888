"""The first sync of Flux and Argo CD on a rebuilt cluster."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.gitops import checks as gitops

test_nothing_needs_what_is_deployed_after_it = include(gitops.check_first_sync)
