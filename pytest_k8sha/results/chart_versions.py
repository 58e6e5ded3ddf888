"""The versions of a chart that a finding of ``k8sha chart`` is about. Its exception applies only to them."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.results.findings import Offender

KIND = "ChartVersions"
"""The kind of the related object whose name has the versions."""


def of(finding: Offender) -> str:
    """Returns a text such as ``1.0.0 to 2.0.0``; empty for a finding that is not about a release."""
    versions = finding.find(KIND)
    return versions.name if versions else ""
