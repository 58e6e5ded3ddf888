"""The retired ways to declare a rule still work."""

import pytest

from pytest_k8sha.rules.catalogue import spec_of
from pytest_k8sha.rules.lint import declarations
from pytest_k8sha.rules.lint.for_systems import network_addons
from pytest_k8sha.rules.lint.for_systems.mistakes import IGNORED
from pytest_k8sha.suites.failover import federation_trials
from pytest_k8sha.systems.helm.upgrades import checks

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def test_set_rule_declares_a_rule_for_the_whole_set():
    function = declarations.set_rule(IGNORED, reads="all objects")(lambda _: [])

    [declaration] = declarations.declared_in(function)

    assert declaration.is_for_set
    assert declaration.files == "all objects"


def test_release_rule_gets_the_values_of_its_chart():
    rule = network_addons.release_rule("cache", lambda values, _: [values.path])
    release = {"spec": {"chart": {"spec": {"chart": "cache"}}, "values": {}}}

    assert list(rule(release, None)) == [("spec", "values")]


def test_release_check_sets_the_impact():
    declare = checks.release_check("APP-REL-001", "The release installs")

    assert str(spec_of(declare(lambda: None)).impact) == "exercise"


def test_trial_asks_for_three_clusters():
    declare = federation_trials.trial("APP-FED-001", "It moves", severity="low", impact="observe")

    assert spec_of(declare(lambda: None)).clusters == 3
