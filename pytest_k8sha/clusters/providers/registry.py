"""The providers by name. A system adds its own in ``provides``, a pytest plugin through the hook
``pytest_k8sha_providers``."""

from __future__ import annotations

from collections.abc import Iterable

from pytest_k8sha.clusters.providers.base import Progress, Provider
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.registry import ExtensionPoint, has_third_party_systems

PROVIDERS: ExtensionPoint[Provider] = ExtensionPoint("Provider", Provider)


class Registry:
    """Looks providers up by name. A built-in provider is imported on first use."""

    def __init__(self, extra: Iterable[Provider] = (), progress: Progress = lambda _: None) -> None:
        """``progress`` receives messages about slow operations on a running cluster."""
        self._progress = progress
        self._providers: dict[str, Provider] = {}
        extra = list(extra)
        if extra or has_third_party_systems():
            for provider in [self.get("local"), self.get("context"), *PROVIDERS, *extra]:
                # A plugin may have used the name twin before it was built in.
                if self._providers.setdefault(provider.name, provider) is not provider:
                    raise UsageError("two providers have the same name", value=provider.name)

    def get(self, name: str) -> Provider:
        """Returns the provider of this name. Raises `UsageError` with the known names."""
        return self._providers.get(name) or self._providers.setdefault(name, self._create(name))

    def _create(self, name: str) -> Provider:
        if name == "context":
            from pytest_k8sha.clusters.providers.context import ContextProvider

            return ContextProvider()

        if name == "local":
            from pytest_k8sha.clusters.providers.local.provider import LocalProvider

            return LocalProvider(progress=self._progress)

        if name == "twin":
            from pytest_k8sha.clusters.providers.twin.provider import TwinProvider

            return TwinProvider(progress=self._progress)

        for provider in PROVIDERS:
            if provider.name == name:
                return provider

        raise UsageError("unknown provider", value=name, allowed=self.names)

    @property
    def names(self) -> list[str]:
        of_systems = [provider.name for provider in PROVIDERS]
        return sorted({"context", "local", "twin", *self._providers, *of_systems})
