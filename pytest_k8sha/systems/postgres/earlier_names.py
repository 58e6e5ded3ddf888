"""Constants of earlier releases that extension points have replaced. Only `pytest_k8sha._compat` uses them."""

from pytest_k8sha.systems.cloudnativepg.postgres_families import POSTGRES_FAMILIES as CLOUDNATIVEPG
from pytest_k8sha.systems.patroni.postgres_families import POSTGRES_FAMILIES as PATRONI
from pytest_k8sha.systems.postgres.database import PostgresPlug
from pytest_k8sha.systems.zalando_postgres.postgres_families import POSTGRES_FAMILIES as ZALANDO

FAMILIES = (*CLOUDNATIVEPG, *ZALANDO, *PATRONI)
PLUGS = (PostgresPlug(),)
