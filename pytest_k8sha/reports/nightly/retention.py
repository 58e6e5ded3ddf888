"""Decides how many nights a store keeps. They are audit evidence, so a default never shortens that time."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.disaster_recovery.continuity.index.writer import SupportsListing

if TYPE_CHECKING:
    from pytest_k8sha.reports.nightly.night import Night


def nights_to_keep(night: Night, option: int, *, is_default: bool) -> int | None:
    """Returns the retention. The default of ``--keep`` applies only to a new store. Raises `EnvironmentFailure`.

    Returns None if the store has earlier nights and no retention: an earlier release wrote it, or its baseline was
    deleted. Nothing may be deleted then.
    """
    if not is_default:
        return option
    if night.baseline.keep is not None:
        return night.baseline.keep
    if _has_earlier_nights(night):
        return None
    return option


def _has_earlier_nights(night: Night) -> bool:
    if night.baseline.nights:
        return True
    if not isinstance(night.store, SupportsListing):
        return False

    own_folder = night.key("")
    return any(not key.startswith(own_folder) for key in night.store.list_keys("nights"))
