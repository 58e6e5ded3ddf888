"""The pytest plugin of the drills. Every pytest run imports this module, so it imports almost nothing."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path

    import pytest


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> pytest.Collector | None:
    """Collects a drill file only if the file, or a folder below the working directory, is named explicitly. A drill
    disrupts clusters, so neither ``pytest`` nor ``pytest .`` collects one."""
    if not file_path.name.lower().endswith((".drill.yaml", ".drill.yml")):
        return None

    start = parent.config.invocation_params.dir
    paths = (path for path in (file_path, *file_path.parents) if not start.is_relative_to(path))
    if not any(map(parent.session.isinitpath, paths)):
        return None

    from pytest_k8sha.drills.plugin.drill_items import DrillFile

    return DrillFile.from_parent(parent, path=file_path)
