"""Lets a drill write its ledger to MinIO."""

from pytest_k8sha.experiments.writes.data_loss.ledger_stores import LedgerStore
from pytest_k8sha.systems.minio.bucket import ledger_bucket

LEDGER_STORES = [LedgerStore("minio", ledger_bucket)]
