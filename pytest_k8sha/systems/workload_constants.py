"""Constants of earlier releases whose entries now come from extension points. Only their old names import this."""

from pytest_k8sha.rules.workloads import container_shutdown, node_lifecycle
from pytest_k8sha.rules.workloads.ingresses import INGRESS_CONTROLLERS
from pytest_k8sha.rules.workloads.operators import WORKLOAD_OPERATORS
from pytest_k8sha.systems.aks.managed_services import AKS
from pytest_k8sha.systems.eks.managed_services import EKS
from pytest_k8sha.systems.gke.managed_services import GKE

DRAINS = container_shutdown.drain_commands()
FIELDS = {kind: paths for operator in WORKLOAD_OPERATORS for kind, paths in operator.fields.items()}
JOINING_TAINTS = node_lifecycle.joining_taints()
KNOWN = {supported.controller: supported.service_labels for supported in INGRESS_CONTROLLERS}
REMOVAL_TAINTS = node_lifecycle.removal_taints()
SERVICES = (EKS, GKE, AKS)
SERVING = tuple(suffix for supported in INGRESS_CONTROLLERS for suffix in supported.serves_secrets)
TEMPORARY_LABELS = frozenset(label for operator in WORKLOAD_OPERATORS for label in operator.temporary_labels)
