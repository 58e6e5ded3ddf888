"""Activates the plugin: creates the session and registers its hooks, once per process."""

from __future__ import annotations

import os
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.plugin.parallel.xdist_files import MEETING, collected, register

if TYPE_CHECKING:
    from pytest_k8sha.plugin.session import Session


def activate(config: pytest.Config) -> Session:
    """Creates the session and registers its hooks, once. Contacts no cluster.

    Raises ``pytest.UsageError`` with all validation errors in options, fleet file, templates and manifests.
    """
    from pytest_k8sha.plugin import session as sessions

    session = sessions.of(config)
    if session is not None:
        return session

    from pytest_k8sha.core.errors import K8shaError
    from pytest_k8sha.plugin import provision, registration

    _enforce_api_only(config)
    try:
        session = sessions.Session(config, provision)
        session.validate()
    except K8shaError as error:
        raise pytest.UsageError(str(error)) from error

    config.stash[sessions.KEY] = session
    registration.register(session)
    return session


def _enforce_api_only(config: pytest.Config) -> None:
    """Applies ``--k8sha-api-only``, if it was given, until pytest ends."""
    from pytest_k8sha.core.network import api_only

    if config.option.k8sha_api_only or os.environ.get(api_only.VARIABLE):
        stack = ExitStack()
        stack.enter_context(api_only.enforced())
        config.add_cleanup(stack.close)


def serve(config: pytest.Config) -> None:
    """In the xdist controller: creates the fleet once, when a worker has requested it."""
    folder = Path(config.stash.get(MEETING, "-"))
    if not folder.is_dir() or (folder / "run").exists():
        return

    from pytest_k8sha.core import files
    from pytest_k8sha.core.errors import K8shaError

    register(config, folder)
    session = activate(config)
    try:
        path = str(session.folder.path)
        if any(case["clusters"] for case in collected(config).values()):
            session.fleet  # noqa: B018 - creates the fleet, and records failures for the workers
    except K8shaError as error:
        path = f"!{error}"  # after "!", a worker reads an error instead of a path
    except pytest.exit.Exception as error:
        files.write(folder / "run", f"!{error.msg}")
        raise

    files.write(folder / "run", path)
