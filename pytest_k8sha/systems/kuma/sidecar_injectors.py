"""The proxy container that Kuma adds to pods."""

from pytest_k8sha.rules.workloads.injectors import SidecarInjector

SIDECAR_INJECTORS = [SidecarInjector("kuma-sidecar", opt_out=("kuma.io/sidecar-injection", "disabled"))]
