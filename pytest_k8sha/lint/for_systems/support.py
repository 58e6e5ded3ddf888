"""What a system tells ``k8sha lint`` about its resources and files. Importing this module imports no rule."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.core.registry import Lazy
    from pytest_k8sha.lint.for_systems.config_files import ConfigFormat
    from pytest_k8sha.lint.for_systems.custom_resources import PassiveResources
    from pytest_k8sha.lint.for_systems.text_files import TextFormat
    from pytest_k8sha.lint.sources.skipped import ReleaseKind


@dataclass(kw_only=True, eq=False)
class LintSupport:
    """The resources and files of a system, for ``k8sha lint``. Each field is a list, or a `Lazy.part` that names one,
    which the linter imports only if its input needs that field::

        LintSupport(passive_resources=[PassiveResources(api_groups=("cache.example.com",))])
    """

    passive_resources: Sequence[PassiveResources] | Lazy = ()
    release_kinds: Sequence[ReleaseKind] | Lazy = ()
    file_kinds: Sequence[tuple[str, str]] | Lazy = ()
    """The API group and kind of each document that a command-line tool reads, and that needs no name."""
    described_groups: Sequence[str] | Lazy = ()
    """For a bundled system: the API groups whose kinds and fields its ``fields.yaml`` describes."""
    config_formats: Sequence[ConfigFormat] | Lazy = ()
    text_formats: Sequence[TextFormat] | Lazy = ()
