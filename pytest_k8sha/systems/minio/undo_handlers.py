"""Removes the test bucket of a killed run."""

from pytest_k8sha.extension import UndoHandler
from pytest_k8sha.systems.minio import bucket

UNDO_HANDLERS = [UndoHandler(bucket.UNDO_NAME, bucket.remove)]
