"""Chooses the Kubernetes version of a copy."""

from __future__ import annotations

import re
from dataclasses import replace

from pytest_k8sha.clusters.providers.local.commands import APISERVER
from pytest_k8sha.clusters.providers.local.components import KUBERNETES
from pytest_k8sha.core.settings import Settings

GIT_VERSION = re.compile(r"v?(1\.(\d{1,3})\.\d{1,4})")
NEWEST = 37
"""The last minor version that is installed for a copy."""


def minor(version: str) -> int:
    """Returns the minor version, such as 31 for ``v1.31.2``; 0 for an unknown version."""
    match = GIT_VERSION.match(version)
    return int(match[2]) if match else 0


def closest_installed(version: str) -> str:
    """Returns the installed version whose minor version is closest; empty if there is none. Installs nothing."""
    from pytest_k8sha.clusters.providers.local.programs import Finder

    finder = Finder(Settings.from_environment(), KUBERNETES.version)
    source = minor(version)
    supported = range(minor(KUBERNETES.oldest), NEWEST + 1)
    for number in sorted({source, *supported}, key=lambda number: (abs(number - source), -number)):
        programs = finder.here(replace(KUBERNETES, oldest=f"1.{number}.0", version=f"1.{number}.0"))
        if len(programs) == len(KUBERNETES.programs):
            return programs[APISERVER].version
    return ""
