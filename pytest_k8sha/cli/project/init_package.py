"""Chooses what the workflow of ``k8sha init`` installs, and says what CI needs to install it."""

from __future__ import annotations

import re
from urllib.parse import SplitResult, urlsplit

from pytest_k8sha.core.errors import UsageError

_BY_NAME = re.compile(r"pytest[-_.]k8sha(\[.*\])?\s*([=<>~!].*)?", re.IGNORECASE)
_URL = re.compile(r"[a-z][a-z+]*://.*", re.IGNORECASE)
_VARIABLE = re.compile(r"\$\{\{.*?\}\}|\$\{?\w+\}?")
"""A variable of a CI system: ``${{ secrets.NAME }}``, ``${NAME}`` or ``$NAME``."""

_TOKEN = {"github": "${{ secrets.K8SHA_TOKEN }}", "gitlab": "${K8SHA_TOKEN}"}
"""How a workflow of each CI system refers to the secret K8SHA_TOKEN."""


def choose(package: str | None, installed: str, system: str) -> tuple[str, list[str]]:
    """Returns the pip requirement for the workflow, and notes for the user. No workflow can be written if it is empty.

    ``package`` is the value of ``--package``, and ``installed`` the requirement of the running copy.
    """
    if package:
        return package, _notes(package, system)

    if not installed:
        return "", [
            "no workflow: CI cannot install this copy of pytest-k8sha; name a wheel or a Git URL in --package"
        ]

    if _uses_ssh(_url_of(installed)):
        note = (
            "no workflow: this copy of pytest-k8sha was installed over SSH, and CI has no key; "
            "name a wheel or the repository's git+https:// URL in --package"
        )
        return "", [note]

    return installed, _notes(installed, system)


def _notes(requirement: str, system: str) -> list[str]:
    """Returns what CI needs to install the requirement. Raises `UsageError` if it contains a password."""
    if _BY_NAME.fullmatch(requirement):
        return [
            "warning: pytest-k8sha is not on PyPI; CI must use only your own index (PIP_INDEX_URL)"
        ]

    url = _url_of(requirement)
    login = f"USER:{_TOKEN[system]}@"

    if url.password and not _VARIABLE.fullmatch(url.password):
        raise UsageError(
            "the URL in --package contains a password, which would be committed with the workflow",
            remedy=f"store it in the CI secret K8SHA_TOKEN, and put {login} before the host name, in single quotes",
        )

    if _uses_ssh(url):
        return [
            f"warning: CI installs pytest-k8sha over SSH, so the runner needs a key and {url.hostname}'s host key"
        ]

    # pip does not record the credentials that it used, so a private repository looks like a public one.
    if url.scheme.endswith(("http", "https")) and not url.username:
        note = (
            f"CI downloads pytest-k8sha from {url.hostname} without a login; if it needs one, store a token in the CI "
            f"secret K8SHA_TOKEN, and put {login} before the host name in the workflow's `package`"
        )
        return [note]

    return []


def _url_of(requirement: str) -> SplitResult:
    """Returns the URL in a requirement such as ``NAME @ URL``. Its parts are empty if there is no valid one."""
    match = _URL.search(requirement)
    try:
        return urlsplit(match[0] if match else "")
    except ValueError:  # pip reports it
        return urlsplit("")


def _uses_ssh(url: SplitResult) -> bool:
    return url.scheme.endswith("ssh")
