"""A service mesh enforces its policies on real requests."""

from pytest_k8sha.checks.tenancy.network_isolation import mesh_access
from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.istio import checks as istio

test_istio_policies_are_effective = include(istio.check_access)
test_istio_requires_mtls = include(istio.check_mtls_modes)
test_plaintext_is_refused = include(mesh_access.check_mtls)
test_only_allowed_requests_pass = include(mesh_access.check_authorization)
test_a_token_is_required = include(mesh_access.check_tokens)
