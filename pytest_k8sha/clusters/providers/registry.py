"""The providers by name. A system adds its own in ``provides``, a pytest plugin through the hook
``pytest_k8sha_providers``."""

from __future__ import annotations

from collections.abc import Iterable

from pytest_k8sha.clusters.providers.base import Progress, Provider
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.registry import ExtensionPoint

PROVIDERS: ExtensionPoint[Provider] = ExtensionPoint("Provider", Provider)


class Registry:
    """Looks providers up by name."""

    def __init__(self, extra: Iterable[Provider] = (), progress: Progress = lambda _: None) -> None:
        """``progress`` receives messages about slow operations on a running cluster."""
        from pytest_k8sha.clusters.providers.context import ContextProvider
        from pytest_k8sha.clusters.providers.local.provider import LocalProvider
        from pytest_k8sha.clusters.providers.twin.provider import TwinProvider

        self._providers: dict[str, Provider] = {}
        built_in: list[Provider] = [LocalProvider(progress=progress), ContextProvider()]
        for provider in [*built_in, *PROVIDERS, *extra]:
            if self._providers.get(provider.name, provider) is not provider:
                raise UsageError("two providers have the same name", value=provider.name)
            self._providers[provider.name] = provider
        # A plugin may have used this name before it was built in.
        self._providers.setdefault(TwinProvider.name, TwinProvider(progress=progress))

    def get(self, name: str) -> Provider:
        """Raises `UsageError` with the known names."""
        try:
            return self._providers[name]
        except KeyError:
            raise UsageError("unknown provider", value=name, allowed=self._providers) from None

    @property
    def names(self) -> list[str]:
        return sorted(self._providers)
