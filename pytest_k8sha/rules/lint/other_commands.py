"""Names the command that checks an object for which ``k8sha lint`` has no rule."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.rules.lint.chaos_linters import CHAOS_LINTERS

if TYPE_CHECKING:
    from pytest_k8sha.rules.lint.objects import Manifest

_CONTINUITY = re.compile(r"(?m)^(?:business_services|annual_drills|improvements|incidents):")
"""The top-level keys of the continuity files, except ``services``, which many other programs use."""


def reason_for(manifest: Manifest) -> str:
    """Returns the reason to list the object with; empty if no other command checks it."""
    if (manifest.group, manifest.kind) == ("", "ConfigMap"):
        texts = (manifest.data.get("data") or {}).values()
        return "run k8sha bcp check on the file" if any(_CONTINUITY.search(str(text)) for text in texts) else ""
    # The first test avoids importing the chaos rules for every other custom resource.
    is_experiment = "chaos" in manifest.group and any(linter.group == manifest.group for linter in CHAOS_LINTERS)
    return "run k8sha chaos lint on the file" if is_experiment else ""
