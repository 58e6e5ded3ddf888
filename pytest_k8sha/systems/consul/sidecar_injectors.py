"""The proxy container that Consul adds to pods."""

from pytest_k8sha.rules.workloads.injectors import SidecarInjector

SIDECAR_INJECTORS = [SidecarInjector("consul-dataplane", opt_out=("consul.hashicorp.com/connect-inject", "false"))]
