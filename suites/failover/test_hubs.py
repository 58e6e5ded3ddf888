"""The settings and the status of federation engines, on the cluster that is their hub. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.systems.argo_cd import checks as argo_cd
from pytest_k8sha.systems.flux import checks as flux
from pytest_k8sha.systems.karmada import checks as karmada
from pytest_k8sha.systems.kubefed import checks as kubefed
from pytest_k8sha.systems.ocm import checks as ocm

test_karmada_policies = include(karmada.check_policies)  # FLT-KMD-001
test_karmada_status = include(karmada.check_status)  # FLT-KMD-002
test_karmada_eviction = include(karmada.check_eviction)  # FLT-KMD-003
test_kubefed_settings = include(kubefed.check_settings)  # FLT-KFD-001
test_kubefed_status = include(kubefed.check_status)  # FLT-KFD-002
test_ocm_settings = include(ocm.check_settings)  # FLT-OCM-001
test_ocm_status = include(ocm.check_status)  # FLT-OCM-002
test_argo_cd_settings = include(argo_cd.check_settings)  # FLT-ACD-001
test_argo_cd_status = include(argo_cd.check_status)  # FLT-ACD-002
test_flux_settings = include(flux.check_settings)  # FLT-FLX-001
test_flux_status = include(flux.check_status)  # FLT-FLX-002
