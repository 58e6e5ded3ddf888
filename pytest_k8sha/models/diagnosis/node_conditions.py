"""Tells which conditions of a ready node report a fault.

A problem detector sets a condition to ``True`` for a fault, but also for a notice such as ``SysctlChanged``.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from pytest_k8sha.models.diagnosis import polarity

_FAULTS = frozenset(
    {
        # config/ of kubernetes/node-problem-detector
        "CperHardwareErrorFatal",
        "DiskBadBlock",
        "FrequentUnregisterNetDevice",
        "XfsShutdown",
        # GKE
        "ReadOnlyRootFileSystem",
        "ResourceExhausted",
        "StoragePressureRootFileSystem",
    }
)
"""The faults whose names `polarity` does not recognize."""
_NOTICE = re.compile(r"Deprecated.*|SysctlChanged|KubeletConfigChanged")


def failed(conditions: Sequence[polarity.Condition]) -> list[polarity.Condition]:
    """Returns the conditions, other than ``Ready``, that report a fault."""
    faults = []
    for condition in conditions:
        name = condition["type"]
        if name in _FAULTS:
            if condition.get("status") == "True":
                faults.append(condition)
        elif name != "Ready" and not _NOTICE.fullmatch(name):
            # Each is judged alone, because a node stays ready while one of its parts fails.
            faults += polarity.failed([condition])
    return faults


def is_known(name: str) -> bool:
    return name in _FAULTS or bool(_NOTICE.fullmatch(name)) or bool(polarity.normal_status(name))
