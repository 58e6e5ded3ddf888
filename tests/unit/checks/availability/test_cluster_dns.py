"""Names of targets: resolved once, or by each request where a service moves by its name."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.probes.clients.protocols import Address
from pytest_k8sha.experiments.probes.target import Target


@pytest.mark.parametrize("fresh", [False, True])
def test_a_service_that_moves_is_followed_when_asked(
    fresh: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Else the first address is kept, so that a slow resolver is not taken for a slow service."""

    async def ask() -> list[str]:
        answers = iter(["192.0.2.1", "192.0.2.2"])

        async def resolved(*_: Any, **__: Any) -> list[Any]:
            return [(0, 0, 0, "", (next(answers), 80))]

        monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", resolved)
        address = Address("shop.example", 80, fresh=fresh)
        return [(await address.hosts())[0] for _ in range(2)]

    assert asyncio.run(ask()) == ["192.0.2.1", "192.0.2.2" if fresh else "192.0.2.1"]
    assert Target("http://shop.example/", fresh=fresh).describe()["fresh"] is fresh


@pytest.mark.parametrize(
    ("url", "options", "said"),
    [
        ("dns://192.0.2.1/shop..example", {}, "this is not a valid DNS name: 'shop..example'"),
        (f"dns://192.0.2.1/{'a' * 64}.example", {}, "not a valid DNS name"),
        ("https://192.0.2.1/", {"ca": Path("/gone.pem")}, "CA file does not exist: '/gone.pem'"),
        ("http://192.0.2.1:0/", {}, "names no port"),  # and not port 80
    ],
)
def test_what_could_never_be_asked_is_refused(url: str, options: dict[str, Any], said: str) -> None:
    """In words, before a process is started that would end with a traceback."""
    with pytest.raises(UsageError, match=re.escape(said)):
        Target(url, **options)
    assert Target("dns://192.0.2.1/shop.example.").describe()["question"] == "shop.example."
