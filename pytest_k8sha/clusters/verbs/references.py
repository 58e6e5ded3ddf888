"""Objects by the names that `kubectl` takes: ``deployment/shop``, ``deploy/shop``, ``issuer.cert-manager.io/web``."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ApiError, KindNotServed, UsageError
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.core.kubernetes.objects import Object

    Reference = str | Mapping[str, Any]
    """``deployment/shop``, or the object itself."""


__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here


@dataclass(frozen=True)
class ObjectName:
    """A reference to an object that may not exist. ``kind`` is as the user wrote it."""

    client: Client
    kind: str
    name: str
    namespace: str
    api_version: str = ""
    """The version in which the object is read; by default the one that the server prefers."""
    fixture_namespaces: tuple[str, ...] = ()
    """Where the caller may have meant the object, if it gave no namespace."""

    @classmethod
    def parse(
        cls, client: Client, reference: str | Mapping[str, Any], namespace: str
    ) -> ObjectName:
        """``reference`` is TYPE/NAME, or an object as `apply` returns it. Raises `UsageError`."""
        if not isinstance(reference, (str, Mapping)):
            problem = f"one object is expected, not a value of the type {type(reference).__name__}"
            raise UsageError(problem, remedy="give TYPE/NAME, or one item of what `apply` returned")

        if not isinstance(reference, str):
            ref = ObjectRef.of(dict(reference))
            # Without a name, a request would address all objects of the kind.
            if not (ref.kind and ref.name):
                raise UsageError("an object needs kind and metadata.name")

            group, slash, _ = ref.api_version.rpartition("/")
            return cls(
                client,
                f"{ref.kind}.{group}" if slash else ref.kind,
                ref.name,
                ref.namespace or namespace,
            )

        kind, slash, name = reference.partition("/")
        if not (kind and slash and name) or "/" in name:
            raise UsageError(
                "an object is named as TYPE/NAME", value=reference, remedy="such as deployment/shop"
            )

        return cls(client, kind, name, namespace)

    def __str__(self) -> str:
        return f"{self.kind.partition('.')[0].lower()}/{self.name}"

    @property
    def qualified(self) -> bool:
        """Whether the kind includes its API group. A CustomResourceDefinition may then add it later."""
        return "." in self.kind

    @property
    def group(self) -> str:
        return self.kind.lower().partition(".")[2]

    @property
    def namespaced(self) -> bool:
        """Whether the kind is namespaced. Raises `KindNotServed`, unless the kind may be added later."""
        try:
            return resolve(self.client, self.kind).namespaced
        except KindNotServed:
            if self.qualified:
                return True
            raise

    @property
    def resource(self) -> Resource:
        """The operations on the object's kind. Raises `KindNotServed`."""
        kind = resolve(self.client, self.kind)
        return self.client.resource(self.api_version or kind.api_version, kind.kind)

    def get(self) -> Object:
        """Returns the object. Raises `ApiError` if it does not exist."""
        try:
            return self.resource.get(self.name, self.namespace)
        except ApiError as error:
            elsewhere = self.elsewhere() if error.status == 404 else ""
            if not elsewhere:
                raise

            message = f"{error.message}; {elsewhere}"
            raise ApiError(
                404,
                method=error.method,
                path=error.path,
                reason=error.reason,
                message=message,
                details=error.details,
            ) from None

    def elsewhere(self) -> str:
        """Tells that a fixture's namespace has an object with this name; empty if none has."""
        for namespace in self.fixture_namespaces:
            if self.resource.find(self.name, namespace):
                return (
                    f"a fixture with a wider scope has {self} in its own namespace, {namespace}: "
                    "return cluster.in_namespace() from that fixture, and use its result in place of the cluster"
                )
        return ""

    def find(self) -> Object | None:
        return self.resource.find(self.name, self.namespace)


def resolve(client: Client, text: str) -> Kind:
    """Resolves a singular, plural or short name, with or without its group, to a kind. Raises `KindNotServed` with the
    closest match."""
    name, _, group = text.lower().partition(".")

    def look_up() -> Kind | None:
        for kind in client.discovery.preferred:
            if name in {kind.plural, kind.kind.lower(), *kind.short} and group in {"", kind.group}:
                return kind
        return None

    known = look_up()
    if known is None:
        client.discovery.forget()  # the kind may have been defined since
        known = look_up()
    if known:
        return known

    raise KindNotServed(
        "the cluster does not offer this kind",
        value=text,
        allowed=sorted({kind.kind.lower() for kind in client.discovery.preferred if kind.kind}),
    )
