"""Hatch's build hook, which puts the index of the checks into the wheel."""

from __future__ import annotations

import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class IndexHook(BuildHookInterface):  # type: ignore[type-arg]  # a release of hatchling may change its parameters
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if version == "editable":  # its source changes, so it builds the index when it needs it
            return

        sys.path.insert(0, self.root)
        from pytest_k8sha.core.catalogue import index_file

        # Not in the source folder, where a checkout would take it for the index of a wheel.
        self._folder = TemporaryDirectory()
        built = Path(self._folder.name, index_file.IN_WHEEL.name)
        built.write_text(index_file.build(), "utf-8")

        target = index_file.IN_WHEEL.relative_to(Path(self.root).resolve())
        build_data["force_include"][str(built)] = str(target)

    def finalize(self, version: str, *_: object) -> None:
        if version != "editable":
            self._folder.cleanup()
