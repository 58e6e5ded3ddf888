"""The Secrets that operators generate from custom resources, and what they need for that."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from pytest_k8sha.core.kubernetes.objects import Object, name_of, value_at
from pytest_k8sha.systems.cert_manager import rebuild as cert_manager
from pytest_k8sha.systems.external_secrets import rebuild as external_secrets
from pytest_k8sha.systems.gitops.first_sync.model import Key, Resource

_EXTERNAL_SECRET = ("external-secrets.io", "ExternalSecret")
_CERTIFICATE = ("cert-manager.io", "Certificate")
_DATABASE = ("postgresql.cnpg.io", "Cluster")
STORES = (("external-secrets.io", "SecretStore"), ("external-secrets.io", "ClusterSecretStore"))
_ISSUERS = (("cert-manager.io", "Issuer"), ("cert-manager.io", "ClusterIssuer"))

_SECRET_NAMES: dict[tuple[str, str], Callable[[Object], str]] = {
    _EXTERNAL_SECRET: external_secrets.secret_name,
    _CERTIFICATE: cert_manager.secret_name,
    ("bitnami.com", "SealedSecret"): name_of,
}
"""Each returns the name of the Secret that an object generates; empty if it generates none."""

_SOURCES = {
    _EXTERNAL_SECRET: ("spec.secretStoreRef", "SecretStore"),
    _CERTIFICATE: ("spec.issuerRef", "Issuer"),
}
"""The field that refers to the source of the data, with its default kind."""

WITH_SETTINGS = (*_SOURCES, _DATABASE, *STORES, *_ISSUERS)
"""The kinds of which more than the name matters."""
KINDS = {*_SECRET_NAMES, *WITH_SETTINGS}


def secrets_of(resource: Resource) -> Iterator[Key]:
    """Yields the Secrets that exist once a resource is healthy."""
    key = resource.key
    if resource.kind == _DATABASE and not resource.text("spec.bootstrap.initdb.secret"):
        yield Key("", "Secret", key.namespace, f"{key.name}-app")

    if resource.kind in _SECRET_NAMES and resource.text("metadata.name"):
        name = _SECRET_NAMES[resource.kind](resource.obj)
        if name:
            yield Key("", "Secret", key.namespace, name)


def inputs_of(resource: Resource) -> Iterator[Key]:
    """Yields the store or the issuer of a resource, or the Secrets of a store or an issuer."""
    key = resource.key
    if resource.kind in _SOURCES:
        path, default_kind = _SOURCES[resource.kind]
        group = resource.text(f"{path}.group") or key.group
        kind = resource.text(f"{path}.kind") or default_kind
        yield Key.of(group, kind, key.namespace, resource.text(f"{path}.name"))
    elif resource.kind in STORES:
        provider = value_at(resource.obj, "spec.provider")
        for secret in external_secrets.secret_selectors(provider, key.namespace):
            yield Key("", "Secret", secret.namespace, str(secret.name))
    elif resource.text("spec.ca.secretName"):
        yield Key("", "Secret", key.namespace, resource.text("spec.ca.secretName"))
