"""Support for Patroni."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System("Patroni", __name__, provides=[Lazy("PostgresFamily", ".postgres_families:POSTGRES_FAMILIES")])
