"""The proxy container that Linkerd adds to pods."""

from pytest_k8sha.rules.workloads.injectors import SidecarInjector

SIDECAR_INJECTORS = [SidecarInjector("linkerd-proxy", opt_out=("linkerd.io/inject", "disabled"))]
