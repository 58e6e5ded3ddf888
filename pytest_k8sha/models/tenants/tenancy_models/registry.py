"""The tenancy models by name. A system adds its own in ``provides``, a pytest plugin through the hook
``pytest_k8sha_tenancy_models``."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.errors import FileProblems, UsageError
from pytest_k8sha.core.registry import ExtensionPoint, has_third_party_systems
from pytest_k8sha.models.tenants.tenant import TenancyModel, Tenant

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

TENANCY_MODELS: ExtensionPoint[TenancyModel] = ExtensionPoint("TenancyModel", TenancyModel)

DEFAULT = "namespace"
"""The model of tenants that do not specify one."""


class Models:
    """Looks tenancy models up by name, and delegates each tenant spec to its model."""

    def __init__(self, extra: Iterable[TenancyModel] = ()) -> None:
        self._models: dict[str, TenancyModel] = {}
        # Additional models are validated at once. Without any, the built-in ones are imported on first use.
        extra = list(extra)
        if extra or has_third_party_systems():
            self._load(TENANCY_MODELS.merged_with(extra))

    def _load(self, extra: Iterable[TenancyModel]) -> None:
        from pytest_k8sha.models.tenants.promises import PROMISES
        from pytest_k8sha.models.tenants.tenancy_models.existing import ExistingModel
        from pytest_k8sha.models.tenants.tenancy_models.namespace import NamespaceModel
        from pytest_k8sha.models.tenants.tenancy_models.tenant_crd import TenantCrdModel

        models: dict[str, TenancyModel] = {}
        built_in: list[TenancyModel] = [NamespaceModel(), TenantCrdModel(), ExistingModel()]
        for model in [*built_in, *extra]:
            if models.get(model.name, model) is not model:
                raise UsageError("two tenancy models have the same name", value=model.name)
            unknown = ", ".join(sorted(model.promises - PROMISES.keys()))
            if unknown:
                message = f"the tenancy model {model.name} declares an unknown promise"
                raise UsageError(message, value=unknown, allowed=PROMISES)
            models[model.name] = model

        self._models = models | self._models

    def get(self, name: str) -> TenancyModel:
        """Returns the model with this name. Raises `UsageError` with the known names."""
        if not self._models:
            self._load(())
        # Reading `names` also loads the models of the systems, which is needed only for a name that is not known yet.
        if name not in self._models and name not in self.names:
            raise UsageError("unknown tenancy model", value=name, allowed=self._models)
        return self._models[name]

    @property
    def names(self) -> list[str]:
        self._load(TENANCY_MODELS.merged_with(()))
        return sorted(self._models)

    def shorthand(self, text: str) -> list[dict[str, Any]]:
        """Returns the tenants for ``MODEL[:ARGUMENT]`` on the command line. Raises `UsageError`."""
        name, _, argument = text.partition(":")
        model = self.get(name)
        if not (argument or model.default):
            raise UsageError(
                f"the tenancy model {name} needs its {model.argument}",
                remedy=f"tenants={name}:FILE",
            )
        return [
            {"model": name, model.argument: argument or model.default} for _ in range(model.several)
        ]

    def prepare(self, orders: Iterable[TenantSpec]) -> list[TenantSpec]:
        """Expands the specs into one per tenant. Raises `FileProblems` with the validation errors of all files, and
        `UsageError` when two tenants share a name or a namespace."""
        prepared: list[TenantSpec] = []
        problems = []
        for order in orders:
            try:
                prepared += self.get(order.model).prepare(order)
            except FileProblems as error:
                problems += error.problems

        if problems:
            raise FileProblems(dict.fromkeys(problems))

        names = [order.name for order in prepared]
        duplicates = [name for name in names if names.count(name) > 1]
        if duplicates:
            raise UsageError("two tenants have the same name", value=duplicates[0])

        namespaces = [namespace for order in prepared for namespace in order.namespaces]
        shared = [namespace for namespace in namespaces if namespaces.count(namespace) > 1]
        if shared:
            raise UsageError(
                "two tenants share a namespace, so they cannot be isolated", value=shared[0]
            )
        return prepared

    def ordinary(self, name: str, overlays: Iterable[Path] = ()) -> TenantSpec:
        """Returns the spec of a default tenant, as created when none is declared: default model, good template."""
        data = {**self.shorthand(DEFAULT)[0], "name": name, "overlays": list(overlays)}
        (order,) = self.prepare([TenantSpec.model_validate(data)])
        return order

    def create(self, cluster: ConnectedCluster, order: TenantSpec) -> Tenant:
        return self.get(order.model).create(cluster, order)

    def describe(self, cluster: ConnectedCluster, order: TenantSpec) -> Tenant:
        return self.get(order.model).describe(cluster, order)
