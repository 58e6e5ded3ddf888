"""The cleanup of namespaces whose deletion a webhook denies. `test_hnc.py` tests it with a real operator."""

from __future__ import annotations

from typing import Any
from unittest.mock import Mock

import pytest

from pytest_k8sha.clusters import volume_cleanup
from pytest_k8sha.clusters.sweep import Sweep
from pytest_k8sha.core.errors import ApiError


@pytest.mark.parametrize("cascades", [True, False])
def test_a_denial_does_not_stop_the_cleanup(
    monkeypatch: pytest.MonkeyPatch, *, cascades: bool
) -> None:
    """Later namespaces are deleted, and the denial is reported only if its namespace outlives them."""
    names, remains = {"child", "parent"}, list[str]()

    def request(method: str, path: str, **_: Any) -> dict[str, Any]:
        if method == "DELETE":
            if path.endswith("/child"):
                raise ApiError(403, method=method, path=path, message="is a subnamespace")
            names.difference_update({"parent", "child"} if cascades else {"parent"})
        return {"items": [{"metadata": {"name": name, "uid": name}} for name in sorted(names)]}

    monkeypatch.setattr(volume_cleanup, "release_all", Mock())
    Sweep(Mock(client=Mock(request=request)), [], remains, dry_run=False).run(
        ["/api/v1/namespaces/parent"]
    )
    assert names == (set() if cascades else {"child"})
    assert ["is a subnamespace" in text for text in remains] == ([] if cascades else [True])
