"""A plugin's tenancy model or federation engine replaces the built-in one of the same name."""

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.federation import engines
from pytest_k8sha.extension import NamespaceModel
from pytest_k8sha.models.tenants.tenancy_models.registry import Models


class Capsule(NamespaceModel):
    name = "capsule"


class Karmada(engines.EachMember):
    name = "karmada"


def test_the_tenancy_model_of_a_plugin_replaces_the_built_in_one():
    models = Models([Capsule()])
    assert (type(models.get("capsule")), models.names) == (Capsule, Models().names)


def test_the_federation_engine_of_a_plugin_replaces_the_built_in_one():
    assert engines.known([Karmada]) == engines.known() | {"karmada": Karmada}


def test_two_plugins_cannot_share_a_name():
    with pytest.raises(UsageError):
        Models([Capsule(), Capsule()])
