"""Longhorn runs an instance manager on each node, and removes its PodDisruptionBudget once a drain is safe."""

from pytest_k8sha.extension import WorkloadOperator

WORKLOAD_OPERATORS = [WorkloadOperator(node_agents=(("longhorn.io", "InstanceManager"),))]
