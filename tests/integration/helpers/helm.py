"""Finds the real Helm 3 and Helm 4."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest

from pytest_k8sha.core.runtime import processes


def find_helm(major):
    for folder in os.get_exec_path():
        program = shutil.which("helm", path=folder)
        if not program:
            continue
        version = processes.run([program, "version", "--short"], timeout=60).stdout
        if version.startswith(f"v{major}."):
            return Path(program)
    pytest.skip(f"Helm {major} is not on PATH; `ci/tools` installs it")
