"""Registers PostgreSQL for the database checks, drills and dump restores."""

from pytest_k8sha.extension import DatabaseOperator
from pytest_k8sha.systems.postgres.database import PostgresOperator

DATABASE_OPERATORS: list[DatabaseOperator] = [PostgresOperator()]
