"""Chooses the Kubernetes version of a copy."""

from __future__ import annotations

import re
from dataclasses import replace

from pytest_k8sha.clusters.providers.local.commands import APISERVER
from pytest_k8sha.clusters.providers.local.components import KUBERNETES
from pytest_k8sha.core.kubernetes.versions import minor_of
from pytest_k8sha.core.settings import Settings

GIT_VERSION = re.compile(r"v?(1\.(\d{1,3})\.\d{1,4})")
NEWEST = 37
"""The last minor version that is installed for a copy."""


def closest_installed(version: str) -> str:
    """Returns the installed version whose minor version is closest; empty if there is none. Installs nothing."""
    from pytest_k8sha.clusters.providers.local.programs import Finder

    finder = Finder(Settings.from_environment(), KUBERNETES.version)
    source = minor_of(version) or 0
    supported = range(minor_of(KUBERNETES.oldest) or 0, NEWEST + 1)
    for number in sorted({source, *supported}, key=lambda number: (abs(number - source), -number)):
        programs = finder.here(replace(KUBERNETES, oldest=f"1.{number}.0", version=f"1.{number}.0"))
        if len(programs) == len(KUBERNETES.programs):
            return programs[APISERVER].version
    return ""
