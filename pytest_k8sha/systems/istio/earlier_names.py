"""Constants that extension points have replaced. Only `pytest_k8sha._compat` uses them."""

from pytest_k8sha.rules.workloads import injectors

MESH_PROXIES = injectors.proxy_names()
