"""The rule that the API server applies to the name of every object.

Most kinds have a stricter rule too, which only the API server knows. Roles and bindings have none: their names can have
any length, and contain spaces and control characters.
"""

from __future__ import annotations

PATH_SEGMENT = 'a string without / and %, other than "." and "..", is expected'


def is_path_segment(name: object) -> bool:
    """Whether the name can be a part of a URL and of an etcd key."""
    return (
        isinstance(name, str)
        and name not in {"", ".", ".."}
        and "/" not in name
        and "%" not in name
    )
