"""Support for Flagger."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Flagger",
    __name__,
    provides=[Lazy("WorkloadOperator", ".workload_operators:WORKLOAD_OPERATORS")],
)
