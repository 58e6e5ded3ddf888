"""What a system tells ``k8sha lint`` about its resources and files. Importing this module imports no rule."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.registry import Lazy
    from pytest_k8sha.lint.for_systems.config_files import ConfigFormat
    from pytest_k8sha.lint.for_systems.custom_resources import ManifestAutoscaler, PassiveResources
    from pytest_k8sha.lint.for_systems.resource_fields import ResourceFields
    from pytest_k8sha.lint.for_systems.text_files import TextFormat
    from pytest_k8sha.lint.manifest_set import ManifestSet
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
    resource_fields: Sequence[ResourceFields] | Lazy = ()
    autoscalers: Sequence[ManifestAutoscaler] | Lazy = ()
    route_linters: Sequence[Callable[[ManifestSet], Iterable[Finding]]] | Lazy = ()
    """Checks that the routes in a set of manifests refer to objects that exist."""
    config_formats: Sequence[ConfigFormat] | Lazy = ()
    text_formats: Sequence[TextFormat] | Lazy = ()
