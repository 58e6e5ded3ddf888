"""The permissions that a Kubernetes distribution grants to all users. The RBAC checks do not report them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping

from pytest_k8sha.core.add_ons import PublicBindings
from pytest_k8sha.core.registry import ExtensionPoint

PUBLIC_BINDINGS: ExtensionPoint[PublicBindings] = ExtensionPoint(
    "AddOn.public_bindings", PublicBindings
)


class WithDistributions[T](Mapping[str, T]):
    """The entries of Kubernetes, followed by those that ``field`` selects from each of `PUBLIC_BINDINGS`."""

    def __init__(
        self, entries: Mapping[str, T], field: Callable[[PublicBindings], Mapping[str, T]]
    ) -> None:
        self._entries = entries
        self._field = field

    def _merged(self) -> dict[str, T]:
        parts = (self._entries, *map(self._field, PUBLIC_BINDINGS))
        return {key: value for part in parts for key, value in part.items()}

    def __getitem__(self, key: str) -> T:
        return self._merged()[key]

    def __iter__(self) -> Iterator[str]:
        return iter(self._merged())

    def __len__(self) -> int:
        return len(self._merged())
