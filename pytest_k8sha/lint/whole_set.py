"""The input of the lint rules that compare several objects."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.lint.containers.pods import Scope
    from pytest_k8sha.lint.manifest_set import ManifestSet


@dataclass(frozen=True)
class WholeSet:
    """The manifests that are deployed together. `rule_runner` lists the rules that get them."""

    applied: ManifestSet
    scope: Scope
    substituted: Collection[str] = ()
    """The paths of the renderings in which Flux substitutes variables."""
