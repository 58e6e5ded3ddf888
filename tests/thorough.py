"""How many examples hypothesis makes."""

from __future__ import annotations

import os

from hypothesis import HealthCheck, settings

THOROUGH = os.environ.get("K8SHA_HYPOTHESIS") == "thorough"
"""Whether many examples are wanted, for minutes instead of seconds."""


def examples(few: int, many: int) -> settings:
    """As many examples as fit into a run of all tests, or ``many`` with ``K8SHA_HYPOTHESIS=thorough``."""
    return settings(max_examples=many if THOROUGH else few)


def load_profile() -> None:
    """What holds for every test that says nothing else. A busy machine is slow; that says nothing about the code.
    Only a thorough run draws new examples."""
    most = 1000 if THOROUGH else 20
    settings.register_profile(
        "k8sha",
        deadline=None,
        suppress_health_check=[HealthCheck.too_slow],
        max_examples=most,
        derandomize=not THOROUGH,
    )
    settings.load_profile("k8sha")
