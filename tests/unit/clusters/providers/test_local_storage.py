"""The exchange of etcd's data: what is on the disk after each end that it can have."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.providers.local.storage import LocalStorage
from pytest_k8sha.core.errors import Inconclusive


class Control:
    """A supervisor that notes its orders, and on which data etcd was started last."""

    def __init__(self, data: Path) -> None:
        self.data, self.orders, self.ran_on = data, list[str](), ""

    def order(self, what: str, **_: Any) -> dict[str, Any]:
        self.orders.append(what)
        if what in {"start", "heal"}:
            self.ran_on = (self.data / "etcd-0" / "content").read_text()
        return {"programs": [{"component": "etcd", "member": 0}]}


@pytest.mark.parametrize(("fails", "content"), [(True, "old"), (False, "new")])
def test_a_comparison_that_fails_puts_the_old_data_back(
    fails: bool, content: str, tmp_path: Path
) -> None:
    """At once and by this process: the control plane is stopped, and started again on the data from before. Without an
    error the new ones stay. Nothing of the exchange is left either way."""
    data, restored = tmp_path / "data", tmp_path / "restored"
    for folder, text in ((data / "etcd-0", "old"), (restored, "new")):
        folder.mkdir(parents=True)
        (folder / "content").write_text(text)
    control: Any = Control(data)
    plan: Any = SimpleNamespace(data=data, members=[SimpleNamespace(index=0)])
    nothing: Any = None
    try:
        with LocalStorage(plan, control, nothing, nothing).replace({0: restored}):
            assert control.ran_on == "new"
            if fails:
                raise Inconclusive("a member went away in the middle of its keys")
    except Inconclusive:
        assert fails
    assert control.ran_on == content
    assert control.orders[-1] == "heal"
    assert control.orders.count("kill") == (2 if fails else 1)
    assert [path.name for path in data.iterdir()] == ["etcd-0"]
