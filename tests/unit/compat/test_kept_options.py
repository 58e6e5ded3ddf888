"""A cluster that an earlier release kept is reused, although its stored options lack the newer ones."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.clusters.providers.local.options import LocalOptions
from pytest_k8sha.clusters.provisioner import _same_options

STORED = json.loads((Path(__file__).parent / "stored/state/fleets/east/cluster.json").read_text())[
    "options"
]


@pytest.mark.parametrize(
    ("change", "same"),
    [({}, True), ({"scheduler_args": ["--v=4"]}, False), ({"members": 3}, False)],
)
def test_a_missing_option_has_its_default(change: dict[str, Any], same: bool) -> None:
    """Another value of a new or an old option still asks for another cluster."""
    assert "scheduler_args" not in STORED
    assert _same_options(STORED, LocalOptions.model_validate(STORED | change)) is same
