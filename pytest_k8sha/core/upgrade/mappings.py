"""Upgrades the mappings of controls that users copied from earlier releases."""

from __future__ import annotations

_EARLIER_ORIGIN = (
    "The mapping that ships with pytest-k8sha is model-labelled, from general knowledge of the sources. "
    "It was not compared with their text."
)
"""The ``origin`` in copies of the bundled mapping of earlier releases."""


def origin(stored: str, bundled: str) -> str:
    """Returns the ``origin`` of a mapping. That of an earlier bundled mapping becomes today's, which is ``bundled``."""
    return bundled if stored == _EARLIER_ORIGIN else stored
