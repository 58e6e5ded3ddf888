"""The settings and the status of federation engines, on the cluster that is their hub. Read-only."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.argo_cd import checks as argo_cd
from pytest_k8sha.systems.flux import checks as flux
from pytest_k8sha.systems.karmada import checks as karmada
from pytest_k8sha.systems.kubefed import checks as kubefed
from pytest_k8sha.systems.ocm import checks as ocm

test_karmada_policies = include(karmada.check_policies)
test_karmada_status = include(karmada.check_status)
test_karmada_eviction = include(karmada.check_eviction)
test_kubefed_settings = include(kubefed.check_settings)
test_kubefed_status = include(kubefed.check_status)
test_ocm_settings = include(ocm.check_settings)
test_ocm_status = include(ocm.check_status)
test_argo_cd_settings = include(argo_cd.check_settings)
test_argo_cd_status = include(argo_cd.check_status)
test_flux_settings = include(flux.check_settings)
test_flux_status = include(flux.check_status)
