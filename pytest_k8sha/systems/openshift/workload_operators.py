"""The Operator Lifecycle Manager runs a pod for each catalog, from which it installs and updates operators."""

from pytest_k8sha.extension import WorkloadOperator

WORKLOAD_OPERATORS = [WorkloadOperator(auxiliary_pods=(("operators.coreos.com", "CatalogSource"),))]
