"""Opens generated pages in a real Chromium. The fixture ``visit`` of ``conftest.py`` gives tests a `Visitor`.

def test_the_page_fits_a_phone(visit: Visitor, tmp_path: Path) -> None:
    page = visit(tmp_path / "index.html", size=PHONE, dark=True)
    assert (sideways_overflow(page), accessibility_violations(page)) == (0, [])
"""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.errors import ProgramUnavailable
from pytest_k8sha.results.formats import pdf

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from playwright.sync_api import Browser, BrowserContext, ConsoleMessage, Page, Route

LAPTOP = (1280, 800)
PHONE = (390, 844)

FLAGS = (
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND",
)


@contextmanager
def chromium() -> Iterator[Browser]:
    """Starts the Chromium on PATH, or the one that K8SHA_CHROMIUM names. Skips the test if there is none."""
    playwright = pytest.importorskip(
        "playwright.sync_api", reason="Playwright is not installed: install the dev extra"
    )
    try:
        program = pdf.browser()
    except ProgramUnavailable:
        pytest.skip("Chromium is not on PATH, and K8SHA_CHROMIUM names no executable")
    with playwright.sync_playwright() as driver:
        browser = driver.chromium.launch(executable_path=program, args=FLAGS)
        try:
            yield browser
        finally:
            browser.close()


class Visitor:
    """Opens files, each in a new profile. It blocks every request, and collects it in ``errors`` together with
    dialogs, exceptions of scripts and violations of the content security policy."""

    def __init__(self, browser: Browser) -> None:
        self.errors: list[str] = []
        self._browser = browser
        self._contexts: list[BrowserContext] = []

    def __call__(
        self,
        path: Path,
        suffix: str = "",
        *,
        size: tuple[int, int] = LAPTOP,
        dark: bool = False,
        scripts: bool = True,
    ) -> Page:
        """Returns the loaded page. ``suffix`` is the query and the fragment of its URL."""
        address = path.resolve().as_uri()
        context = self._browser.new_context(
            viewport={"width": size[0], "height": size[1]},
            color_scheme="dark" if dark else "light",
            java_script_enabled=scripts,
            permissions=["clipboard-read", "clipboard-write"],
        )
        self._contexts.append(context)
        context.route(lambda url: url.partition("#")[0].partition("?")[0] != address, self._block)
        page = context.new_page()
        page.on("pageerror", lambda error: self.errors.append(f"exception: {error}"))
        page.on("console", self._log)
        page.on(
            "dialog",
            lambda dialog: (self.errors.append(f"dialog: {dialog.message}"), dialog.dismiss()),
        )
        page.goto(address + suffix)
        return page

    def close(self) -> None:
        for context in self._contexts:
            context.close()

    def _block(self, route: Route) -> None:
        self.errors.append(f"request: {route.request.url}")
        route.abort()

    def _log(self, message: ConsoleMessage) -> None:
        if message.type == "error":
            self.errors.append(f"console: {message.text}")


def accessibility_violations(page: Page) -> list[str]:
    """Returns each rule of axe that the displayed content violates, with the first elements. Needs scripts."""
    from axe_playwright_python.sync_playwright import Axe

    return [
        f"{rule['id']}: {[(node['html'][:200], node.get('failureSummary')) for node in rule['nodes'][:3]]}"
        for rule in Axe().run(page).response["violations"]
    ]


def sideways_overflow(page: Page) -> int:
    """Returns by how many pixels the page is wider than the window."""
    return page.evaluate(
        "document.documentElement.scrollWidth - document.documentElement.clientWidth"
    )


def on_first_screen(page: Page, selector: str) -> bool:
    """Whether the first match is displayed, and lies completely in the window of a page that was not scrolled."""
    element, window = page.locator(selector).first, page.viewport_size
    box = element.bounding_box() if element.is_visible() else None
    if not box or not window:
        return False
    right, bottom = box["x"] + box["width"], box["y"] + box["height"]
    return min(box["x"], box["y"]) >= 0 and right <= window["width"] and bottom <= window["height"]


def unfold(page: Page) -> None:
    """Opens every ``details`` element, so that the other functions see its content."""
    page.evaluate("document.querySelectorAll('details').forEach((fold) => { fold.open = true; })")
