"""The label that Zalando's Postgres operator sets on pods during an upgrade."""

from pytest_k8sha.extension import WorkloadOperator

WORKLOAD_OPERATORS = [WorkloadOperator(temporary_labels=("critical-operation",))]
