"""Installs the control plane binaries for a copy."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.local.components import KUBERNETES
from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.clusters.providers.twin import versions
from pytest_k8sha.core.errors import ProgramUnavailable
from pytest_k8sha.core.kubernetes.versions import minor_of
from pytest_k8sha.core.settings import Settings

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Progress

_MINOR_VERSIONS = range(30, versions.NEWEST + 1)


def install(version: str, progress: Progress) -> None:
    """Installs the programs for a copy of a cluster whose ``gitVersion`` is ``version``.

    The source's minor version is installed if that needs no build. Otherwise the closest installed
    one is used.
    """
    settings = Settings.from_environment()
    match = versions.GIT_VERSION.match(version)
    if match and minor_of(version) in _MINOR_VERSIONS:
        family = replace(KUBERNETES, oldest=f"1.{match[2]}.0", version=match[1])
        try:
            Finder(settings, family.version, progress=progress, builds=False).ensure(family)
        except ProgramUnavailable as error:
            progress(f"the copy uses another version, because {error.problem}")

    closest = versions.closest_installed(version)
    Finder(settings, closest or KUBERNETES.version, exact=bool(closest), progress=progress).all()
