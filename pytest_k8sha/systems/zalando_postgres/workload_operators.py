"""The label that Zalando's Postgres operator sets on pods during an upgrade."""

from pytest_k8sha.rules.workloads.operators import WorkloadOperator

WORKLOAD_OPERATORS = [WorkloadOperator(temporary_labels=("critical-operation",))]
