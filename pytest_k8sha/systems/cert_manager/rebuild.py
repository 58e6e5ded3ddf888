"""The Secrets that cert-manager would issue again in a new cluster. By default, they have no owner."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.rebuild.support import (
    Declaration,
    GeneratedSecret,
    RebuildSupport,
    secret_beside,
)
from pytest_k8sha.extension import (
    Object,
    name_of,
    value_at,
)

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects


def secret_name(certificate: Object) -> str:
    """Returns the name of the Secret that is issued for a Certificate."""
    return str(value_at(certificate, "spec.secretName") or name_of(certificate))


def _declarations(objects: ClusterObjects) -> Iterator[Declaration]:
    for certificate in objects.list("cert-manager.io", "Certificate"):
        secret = secret_beside(certificate, secret_name(certificate))
        yield GeneratedSecret(secret, certificate)


REBUILD_SUPPORT = RebuildSupport(_declarations)
