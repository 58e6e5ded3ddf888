"""Lists the files in a backup folder."""

from __future__ import annotations

import os
from pathlib import Path

LOST_AND_FOUND = "lost+found"
"""The folder that ext4 creates at the root of a file system. Only root can read it, and it holds no backups."""


def below(folder: Path) -> list[Path]:
    """Returns every file, folder and link below a folder, sorted. Raises `OSError` if a part cannot be read, which
    `Path.rglob` would silently skip."""

    def refuse(error: OSError) -> None:
        if Path(error.filename) != folder / LOST_AND_FOUND:
            raise error

    return sorted(
        Path(parent, name)
        for parent, folders, files in os.walk(folder, onerror=refuse)
        for name in (*folders, *files)
    )
