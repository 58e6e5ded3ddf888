"""Support for Knative Serving."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Knative Serving",
    __name__,
    provides=[
        Lazy("AddOnNamespace", ".add_on_namespaces:ADD_ON_NAMESPACES"),
        Lazy("WorkloadScaler", ".workload_scalers:WORKLOAD_SCALERS"),
    ],
)
