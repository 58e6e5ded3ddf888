"""The latest sweep of each cluster, which bfd37659 kept in a global.

A sweep holds all objects of its cluster. So they are only kept once a program has imported `LAST_SWEEP`.
"""

from __future__ import annotations

from functools import wraps
from typing import Any
from weakref import WeakKeyDictionary

from pytest_k8sha.suites.availability.rehearsals.rehearsed_losses import Sweeps
from pytest_k8sha.whatif.copies import Copies

LAST_SWEEP: WeakKeyDictionary[Any, Any] = WeakKeyDictionary()


def _record_sweeps(owner: Any) -> None:
    current = owner.of

    @wraps(current)
    def of(self: Any, cluster: Any) -> Any:
        sweep = current(self, cluster)
        LAST_SWEEP[cluster] = sweep
        return sweep

    owner.of = of


_record_sweeps(Sweeps)
_record_sweeps(Copies)
