"""Support for Knative Serving."""

from pytest_k8sha.extension import AddOn, Lazy, System

SYSTEM = System(
    "Knative Serving",
    __name__,
    provides=[
        AddOn(namespaces=["knative-*"]),
        Lazy("WorkloadOperator", ".workload_scalers:OPERATOR"),
    ],
)
