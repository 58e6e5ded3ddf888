"""The labels that identify the PostgreSQL pods of CloudNativePG."""

from pytest_k8sha.systems.cloudnativepg.failover_settings import explain
from pytest_k8sha.systems.postgres.database import Family

POSTGRES_FAMILIES = [
    Family("CloudNativePG", "cnpg.io/podRole=instance", "cnpg.io/cluster", "postgres", explain)
]
