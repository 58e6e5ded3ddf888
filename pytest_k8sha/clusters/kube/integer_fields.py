"""Makes ``replicas: ${count}`` a number. A placeholder is a string to YAML, which the API server rejects there."""

from __future__ import annotations

import re
from typing import Any

from pytest_k8sha.core.kubernetes.objects import group_of

_INTEGER_FIELD = re.compile(
    r"replicas|port|\w+(Replicas|Port|Seconds|Threshold|HistoryLimit)|minAvailable|maxUnavailable|maxSurge|maxSkew"
    r"|parallelism|completions|backoffLimit|runAsUser|runAsGroup|fsGroup"
)
_STRING_MAPS = frozenset(
    {"metadata", "selector", "matchLabels", "nodeSelector", "volumeAttributes", "options"}
)
"""Users choose the keys below these fields, and each value is a string."""

_API_GROUPS = frozenset({"", "apps", "batch", "policy", "autoscaling", "networking.k8s.io"})
"""A custom resource may have a string in a field of any name."""


def convert_placeholders(written: Any, filled: Any) -> None:
    """Converts the integer fields of the manifest ``filled`` that had a placeholder in ``written``."""
    if filled is written or not isinstance(filled, dict):
        return

    if group_of(filled) in _API_GROUPS:
        _convert(written.get("spec"), filled.get("spec"))


def _convert(written: Any, filled: Any) -> None:
    if isinstance(written, list):
        for written_item, filled_item in zip(written, filled, strict=True):
            _convert(written_item, filled_item)
    if not isinstance(written, dict):
        return

    for key in (written.keys() & filled.keys()) - _STRING_MAPS:
        value = filled[key]
        if not isinstance(value, str):
            _convert(written[key], value)
        elif value != written[key] and value.isdecimal() and _INTEGER_FIELD.fullmatch(str(key)):
            filled[key] = int(value)
