"""Registers PostgreSQL for discovery by process."""

from pytest_k8sha.systems.postgres.database import ENGINE

DATABASE_ENGINES = [ENGINE]
