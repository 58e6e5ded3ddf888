"""The browser helpers notice what the tests of pages rely on them to notice."""

from __future__ import annotations

import socket
from pathlib import Path

from pytest_k8sha.core.runtime import descriptors
from tests.integration.helpers.browser import (
    PHONE,
    Visitor,
    accessibility_violations,
    on_first_screen,
    sideways_overflow,
)


def test_a_bad_page_is_noticed(visit: Visitor, tmp_path: Path) -> None:
    """Its request is blocked and reported, as are its exception, its width and its image without a text."""
    path = tmp_path / "bad.html"
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"http://127.0.0.1:{server.getsockname()[1]}/a.png"
        path.write_text(
            f'<h1>a</h1><img src="{url}"><p style="width:900px">b</p><script>missing()</script>'
        )
        page = visit(path, size=PHONE)
        assert descriptors.readable([server], 0) == []
    assert sideways_overflow(page) > 500
    assert (on_first_screen(page, "h1"), on_first_screen(page, "p")) == (True, False)
    assert "image-alt" in {
        violation.partition(":")[0] for violation in accessibility_violations(page)
    }
    assert {f"request: {url}", "exception: missing is not defined"} <= set(visit.errors)
    visit.errors.clear()
