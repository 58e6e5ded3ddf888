"""The policy for credential plugins in the user's kuberc.

Follows kubectl (``pkg/kuberc``) and client-go (``plugin/pkg/client/auth/exec``), except that a file that cannot be
read allows no plugin.
"""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import Any

from pytest_k8sha.core import text_files, yaml_io
from pytest_k8sha.core.errors import EnvironmentFailure, FileProblems

_DEFAULT = "~/.kube/kuberc"
_ALLOWLIST = "credentialPluginAllowlist"


def require_allowed(command: str, program: str) -> None:
    """Raises `EnvironmentFailure` unless the kuberc allows a plugin. ``program`` is the path of its ``command``."""
    chosen = os.environ.get("KUBERC")
    if chosen == "off" or os.environ.get("KUBECTL_KUBERC", "").lower() == "false":
        return

    # Unlike `Path.expanduser`, this does not raise for a user without a home.
    path = Path(chosen or os.path.expanduser(_DEFAULT))  # noqa: PTH111
    if not (chosen or os.path.exists(path)):  # noqa: PTH110 - nor this for a home that is not readable
        return

    for preferences in _read(path):
        policy = preferences.get("credentialPluginPolicy") or "AllowAll"
        allowlist = preferences.get(_ALLOWLIST)
        # kubectl refuses a list without its policy. Its author meant to restrict the plugins.
        if policy == "AllowAll" and allowlist is None:
            continue
        if policy == "Allowlist" and _is_listed(program, allowlist):
            continue

        raise EnvironmentFailure(
            f"{path} does not allow the plugin {command} (credentialPluginPolicy: {policy})",
            remedy=f"if you trust it, set the policy to Allowlist there, and add {program} to {_ALLOWLIST}",
        )


def _read(path: Path) -> list[dict[str, Any]]:
    """Returns the documents of a kuberc, which can have one for each API version."""
    try:
        documents = yaml_io.load_all(text_files.read(path))
    except (FileProblems, yaml_io.InvalidYaml) as error:
        raise EnvironmentFailure(
            f"it is unknown which credential plugins are allowed, because {path} cannot be read ({error})",
            remedy="correct the file, or set KUBERC=off",
        ) from error
    return [document for document in documents if isinstance(document, dict)]


def _is_listed(program: str, allowlist: Any) -> bool:
    """Whether an entry leads to the same path. As in client-go, symbolic links are not resolved."""
    for entry in allowlist if isinstance(allowlist, list) else ():
        # Kubernetes 1.36 renamed the field.
        name = isinstance(entry, dict) and (entry.get("command") or entry.get("name"))
        if name and shutil.which(os.path.normpath(str(name))) == program:
            return True
    return False
