"""Plugins that supported a system before pytest-k8sha did keep working."""

import warnings

import pytest

# The mark below applies to the tests, and not to these imports.
with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
    from pytest_k8sha.cluster_comparison import engines
    from pytest_k8sha.errors import UsageError
    from pytest_k8sha.tenancy.models.namespace import NamespaceModel
    from pytest_k8sha.tenancy.models.registry import Models

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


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
