"""The timestamps of the API."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.kubernetes.timestamps import (
    format_micro_timestamp,
    format_timestamp,
    parse_timestamp,
    seconds_of,
    seconds_or_zero,
)


def test_a_timestamp_is_written_in_utc_and_whole_seconds():
    time = parse_timestamp("2024-05-01T14:00:00.987654321+02:00")

    assert format_timestamp(time) == "2024-05-01T12:00:00Z"


def test_a_micro_timestamp_has_six_decimals_even_if_they_are_zero():
    assert format_micro_timestamp(60) == "1970-01-01T00:01:00.000000Z"


def test_the_offset_counts_towards_unix_time():
    assert seconds_of("1970-01-01T01:01:00+01:00") == 60


@pytest.mark.parametrize("timestamp", [None, "", "soon", "0001-01-01T00:00:00Z"])
def test_a_missing_or_invalid_timestamp_is_zero(timestamp):
    assert seconds_or_zero(timestamp) == 0
