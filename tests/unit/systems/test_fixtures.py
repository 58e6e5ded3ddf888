"""The fixtures of the core and of the systems."""

from __future__ import annotations

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.core.registry import systems
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.systems import postgres


@pytest.mark.parametrize("path", ["chaos/fixed/dns-error.yaml", "workloads/minio.yaml"])
def test_a_path_that_the_manual_shows_can_be_read(path: str) -> None:
    assert bundled("fixtures", path).read_text()


def test_the_drills_deploy_the_good_set_up_of_postgres() -> None:
    """They need a copy, because the relative path to a system differs between a checkout and a wheel."""
    copy = bundled("fixtures", "workloads", "postgres.yaml")

    assert copy.read_text() == (postgres.SYSTEM.fixtures / "good.yaml").read_text()


def test_mutant_names_are_unique() -> None:
    """A mutant of one system does not hide that of another, or one of the core."""
    names = [*mutants.load([bundled("fixtures", "mutants")])]
    names += [name for system in systems() if system.built_in for name in mutants.of_system(system)]
    assert sorted(names) == sorted(mutants.built_in())
