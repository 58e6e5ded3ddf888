"""A folder that nobody may read: permissions alone do not keep tests out that run as root."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pytest


def close(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    """From now on a folder of this name cannot be listed."""
    read = os.scandir

    def refused(path: Any) -> Any:
        if str(path).endswith(name):
            raise PermissionError(13, "Permission denied", str(path))
        return read(path)

    monkeypatch.setattr(os, "scandir", refused)
