"""Constants of earlier releases whose entries the systems now provide."""

import re

from pytest_k8sha.clusters.kube.normalize import RUN_LABELS
from pytest_k8sha.disaster_recovery.multicluster.drift import DRIFT_RULES, optional_kinds
from pytest_k8sha.faults.chaos.preflight import TEMPLATE_HASH_LABELS
from pytest_k8sha.rules.tenancy.permissions.access import SELF_REVIEWS
from pytest_k8sha.rules.tenancy.permissions.default_permissions import PUBLIC_BINDINGS
from pytest_k8sha.rules.workloads import custom_kinds
from pytest_k8sha.rules.workloads.admission import injectors
from pytest_k8sha.rules.workloads.cluster_nodes import node_lifecycle
from pytest_k8sha.rules.workloads.namespaces import ADD_ON_NAMESPACES, COMMON_ADD_ON_NAMESPACES
from pytest_k8sha.rules.workloads.networking.ingresses import INGRESS_CONTROLLERS
from pytest_k8sha.rules.workloads.operators import WORKLOAD_OPERATORS
from pytest_k8sha.rules.workloads.pod_specs import container_shutdown
from pytest_k8sha.systems.aks import AKS
from pytest_k8sha.systems.cloudnativepg.postgres_families import POSTGRES_FAMILIES as CLOUDNATIVEPG
from pytest_k8sha.systems.eks import EKS
from pytest_k8sha.systems.gke import GKE
from pytest_k8sha.systems.patroni.postgres_families import POSTGRES_FAMILIES as PATRONI
from pytest_k8sha.systems.postgres.database import PostgresPlug
from pytest_k8sha.systems.velero import RESTORE_LABELS
from pytest_k8sha.systems.zalando_postgres.postgres_families import POSTGRES_FAMILIES as ZALANDO

ADD_ONS = re.compile(
    "|".join(("default", *COMMON_ADD_ON_NAMESPACES, *ADD_ON_NAMESPACES)).replace("*", ".*")
)
CONTROLLER_LABELS = custom_kinds.controller_labels()
DRAINS = container_shutdown.drain_commands()
EVERYBODY = SELF_REVIEWS.union(*(distribution.self_reviews for distribution in PUBLIC_BINDINGS))
FAMILIES = (*CLOUDNATIVEPG, *ZALANDO, *PATRONI)
FIELDS = {kind: paths for operator in WORKLOAD_OPERATORS for kind, paths in operator.fields.items()}
HASHES = ("pod-template-hash", *TEMPLATE_HASH_LABELS)
JOINING_TAINTS = node_lifecycle.joining_taints()
KNOWN = {supported.controller: supported.service_labels for supported in INGRESS_CONTROLLERS}
LABELS = (*RUN_LABELS, *RESTORE_LABELS)
MESH_PROXIES = injectors.proxy_names()
OPTIONAL = optional_kinds()
PLUGS = (PostgresPlug(),)
REMOVAL_TAINTS = node_lifecycle.removal_taints()
REVISION_LABELS = custom_kinds.revision_labels()
SERVICES = (EKS, GKE, AKS)
SERVING = tuple(suffix for supported in INGRESS_CONTROLLERS for suffix in supported.serves_secrets)
TEMPORARY_LABELS = frozenset(
    label for operator in WORKLOAD_OPERATORS for label in operator.temporary_labels
)
TRACKING = {
    part: tuple(key for rule in DRIFT_RULES for key in getattr(rule, part))
    for part in ("labels", "annotations")
}
