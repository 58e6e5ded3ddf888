"""Prints a self-contained HTML page as PDF, with a headless Chromium that resolves no host and runs no script."""

from __future__ import annotations

import os
import re
import shutil
from pathlib import Path

from pytest_k8sha.core import files, temporary
from pytest_k8sha.core.errors import EnvironmentFailure, ProgramFailed, ProgramUnavailable
from pytest_k8sha.core.runtime import processes

BROWSERS = (
    "chromium",
    "google-chrome",
    "chromium-browser",
    "microsoft-edge",
    "/Applications/Chromium.app/Contents/MacOS/Chromium",
    "/Applications/Google Chrome.app/Contents/MacOS/Google Chrome",
)
_FLAGS = (
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-extensions",
    "--disable-dev-shm-usage",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND",
    "--no-pdf-header-footer",
    "--generate-pdf-document-outline",
)
_PREAMBLE = (
    '<!doctype html><meta charset="utf-8"><meta http-equiv="Content-Security-Policy" '
    "content=\"default-src 'none'; style-src 'unsafe-inline'; img-src data:\">"
)


def browser() -> str:
    """Returns the path of the browser to use. Raises `ProgramUnavailable`."""
    configured = os.environ.get("K8SHA_CHROMIUM")
    for name in [configured] if configured else BROWSERS:
        path = shutil.which(name)
        if path:
            return path

    raise ProgramUnavailable(
        "K8SHA_CHROMIUM is not an executable"
        if configured
        else "a PDF needs Chromium or Chrome, and neither is on PATH",
        value=configured or None,
        remedy="install Chromium, or set K8SHA_CHROMIUM to its path",
    )


def render(page: str, *, timeout: float = 180) -> bytes:
    """Converts HTML to PDF. Its ``@page`` rule sets the paper size. Raises `ProgramUnavailable` or `ProgramFailed`."""
    program = browser()
    # Chromium refuses to start its sandbox as root.
    sandbox = ["--no-sandbox"] if os.geteuid() == 0 else []
    with temporary.folder() as folder:
        source = Path(folder, "page.html")
        target = Path(folder, "page.pdf")
        source.write_text(_PREAMBLE + page, "utf-8")
        files = [f"--user-data-dir={folder}/profile", f"--print-to-pdf={target}", source.as_uri()]
        # Chromium creates a socket below TMPDIR, for which an absolute path may be too long.
        argv = [str(Path(program).absolute()), *_FLAGS, *sandbox, *files]
        env = os.environ | {"TMPDIR": "."}
        completed = processes.run(
            argv,
            timeout=timeout,
            env=env,
            cwd=folder,
            check=False,
            whole=True,
            die_with_parent=True,
        )
        document = target.read_bytes() if target.exists() else b""

    reason = completed.stderr.strip()[-2000:] or "it gave no reason"
    if completed.code != 0:
        raise ProgramFailed(
            f"{program} wrote no PDF, and exited with code {completed.code}: {reason}",
            remedy="if the browser has no usable sandbox, as in many containers, set K8SHA_CHROMIUM to a "
            "script that starts it with --no-sandbox",
        )
    if not document.rstrip().endswith(b"%%EOF"):
        raise ProgramFailed(
            f"{program} wrote no PDF: {reason}",
            remedy="a browser from a snap cannot read /tmp: set TMPDIR to a folder in your home",
        )
    return document


def write(page: str, path: Path) -> Path:
    """Writes the PDF of an HTML text atomically. Raises `EnvironmentFailure`."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        files.write(path, render(page), mode=0o644)
    except OSError as error:
        raise EnvironmentFailure(
            f"the PDF cannot be written: {error.strerror}", value=str(path)
        ) from error
    return path


def page_count(document: bytes) -> int:
    """Returns the number of pages of a PDF that `render` made."""
    return len(re.findall(rb"/Type\s*/Page\b", document))
