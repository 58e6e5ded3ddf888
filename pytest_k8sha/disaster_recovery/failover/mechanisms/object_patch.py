"""A mechanism for controllers that read the active member from a field of a Kubernetes object."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.objects import value_at
from pytest_k8sha.core.errors import ApiError, RequestError
from pytest_k8sha.disaster_recovery.failover.mechanisms.base import (
    MechanismFailed,
    Pointed,
    Status,
    SwitchRefused,
    status_of,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.disaster_recovery.failover.plan import Patched


class ObjectPatch(Pointed):
    """Changes the field by a merge patch, and reads it back."""

    def __init__(self, keys: Patched, names: list[str], cluster: Cluster) -> None:
        super().__init__(names)
        self._config, self._cluster = keys, cluster
        self._values = {name: keys.values.get(name, name) for name in names}

    def status(self) -> Status:
        config = self._config
        try:
            obj = self._cluster.resource(config.api_version, config.kind).get(config.name, config.namespace)
        except RequestError as error:
            raise MechanismFailed(f"{config.kind} {config.name} cannot be read: {error}") from error
        field = str(value_at(obj, config.field))
        by_value = {value: name for name, value in self._values.items()}
        return status_of(by_value.get(field, field), self._names, f"{config.kind} {config.name}: {config.field}")

    def switch(self, to: str) -> None:
        config = self._config
        patch: Any = self._values[to]
        for step in reversed(config.field.split(".")):
            patch = {step: patch}
        try:
            self._cluster.resource(config.api_version, config.kind).patch(config.name, patch, config.namespace)
        except ApiError as error:
            refused = 400 <= error.status < 500
            raise (SwitchRefused if refused else MechanismFailed)(str(error)) from error
        except RequestError as error:
            raise MechanismFailed(str(error)) from error
