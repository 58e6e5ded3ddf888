"""Support for S3 and compatible object stores."""

from pytest_k8sha.extension import System

SYSTEM = System("S3", __name__)
