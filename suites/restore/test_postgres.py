"""PostgreSQL: base backups and WAL archives are recovered on this machine. It only reads their store."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.postgres.recovery import checks as postgres

test_each_postgres_backup_recovers = include(postgres.check_recovery)
