"""The built-in chaos engines, for control plane members, nodes and pods.

`registry` chooses the engine for an experiment. Its names can also be imported from here.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pytest_k8sha.faults.chaos.engines.registry import ENGINES, MANIFESTS, engine_for

__all__ = ["ENGINES", "MANIFESTS", "engine_for"]


def __getattr__(name: str) -> Any:
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from pytest_k8sha.faults.chaos.engines import registry

    return getattr(registry, name)
