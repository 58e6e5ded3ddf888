"""The extension point through which a system tells ``k8sha lint`` what its controllers create."""

from __future__ import annotations

from dataclasses import dataclass

from pytest_k8sha.core.registry import ExtensionPoint


@dataclass(frozen=True, kw_only=True)
class PassiveResources:
    """Custom resources whose controllers create no pods or Services. Any other custom resource may create some that no
    manifest shows, so the linter does not report a selector that matches nothing in its namespace::

        PassiveResources(api_groups=("certificates.example.com",), kinds=("Dashboard",))
    """

    api_groups: tuple[str, ...] = ()
    """Each matches every API group that ends with it."""
    kinds: tuple[str, ...] = ()
    """Each matches in any API group."""


PASSIVE_RESOURCES: ExtensionPoint[PassiveResources] = ExtensionPoint(
    "LintSupport.passive_resources", PassiveResources
)
