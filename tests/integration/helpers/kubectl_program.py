"""The fixture that finds kubectl."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES, Settings

if TYPE_CHECKING:
    pass


@pytest.fixture(scope="module")
def kubectl() -> Path:
    settings = Settings.from_environment()
    program = Finder(settings, DEFAULT_KUBERNETES).look("kubectl")
    if program is None:
        pytest.skip(
            "there is no kubectl to compare with: `ci/tools` gets it, or says why it cannot"
        )
    return program.path
