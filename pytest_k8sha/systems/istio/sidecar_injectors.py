"""The proxy container that Istio adds to pods."""

from pytest_k8sha.rules.workloads.injectors import SidecarInjector

INJECTED_IMAGE = "auto"
"""The image of a container that Istio's webhook completes when a pod is created."""

SIDECAR_INJECTORS = [
    SidecarInjector(
        "istio-proxy",
        placeholder_image=INJECTED_IMAGE,
        shutdown="Istio's proxy drains by its terminationDrainDuration",
        opt_out=("sidecar.istio.io/inject", "false"),
    )
]
