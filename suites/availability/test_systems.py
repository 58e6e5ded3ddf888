"""The availability checks of third-party systems. This file has no tests until such a system is installed."""

from pytest_k8sha.core.catalogue.system_checks import third_party_tests

globals().update(third_party_tests("availability", __name__))
