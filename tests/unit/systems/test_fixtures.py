"""The fixtures of the systems, and the paths in fixtures/ that they had before."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.registry import systems
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.rules import mutants


def test_no_earlier_path_is_a_broken_link() -> None:
    assert [path for path in bundled("fixtures").rglob("*") if not path.exists()] == []


@pytest.mark.parametrize(
    "path",
    [
        "chaos/fixed/dns-error.yaml",
        "chaos/partition.yaml",
        "crds/snapshots.yaml",
        "crds/storage-systems.yaml",
        "mutants/storage/longhorn-degraded.yaml",
        "mutants/velero/expired.yaml",
        "restore/snapshots.yaml",
        "workloads/backup.yaml",
        "workloads/cellar.yaml",
        "workloads/postgres.yaml",
        "workloads/storage-systems.yaml",
    ],
)
def test_an_earlier_path_can_be_read(path: str) -> None:
    assert bundled("fixtures", path).read_text()


def test_mutant_names_are_unique() -> None:
    """A mutant of one system does not hide that of another, or one of the core."""
    folder = bundled("fixtures", "mutants")
    names = [*mutants.load(path for path in folder.rglob("*.yaml") if not path.is_symlink())]
    names += [name for system in systems() if system.built_in for name in mutants.of_system(system)]
    assert sorted(names) == sorted(mutants.built_in())


def test_a_renamed_mutant_is_found_by_its_earlier_name() -> None:
    loaded = mutants.load([bundled("fixtures", "mutants", "restore")])

    assert loaded["restore/store-stump"] == loaded["restore/store-small-backup"]
    assert loaded.get("restore/store-stump") == loaded["restore/store-small-backup"]
    assert "restore/store-stump" in loaded
