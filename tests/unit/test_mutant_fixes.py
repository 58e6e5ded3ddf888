"""Every bundled read-only mutant says whether its findings have a fix."""

from __future__ import annotations

from pytest_k8sha.checks import mutants
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.settings import bundled


def test_each_read_only_mutant_declares_a_fix_or_why_it_has_none() -> None:
    """The proofs in tests/mutants fail if a declaration is false."""
    read_only = mutants.read_only(mutants.built_in(), Catalogue.of([bundled("suites")]).checks)
    assert read_only
    assert [name for name, mutant in read_only.items() if mutant.fix == bool(mutant.no_fix)] == []
