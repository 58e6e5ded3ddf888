"""Keeps the drills of these tests away from the user's state and receivers."""

from pathlib import Path

import pytest


@pytest.fixture(autouse=True)
def _state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("K8SHA_STATE", str(tmp_path / "state"))
    monkeypatch.delenv("K8SHA_NOTIFY", raising=False)
