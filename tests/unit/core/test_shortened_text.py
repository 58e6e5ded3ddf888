"""A shortened text fits its columns, whatever the width of its characters."""

import pytest

from pytest_k8sha.core.text import shorten, width_of


@pytest.mark.parametrize("keep_end", [False, True])
@pytest.mark.parametrize("text", ["checkout-5d9c7b", "注文サービスの本番環境", "a注b文c🚀d環e境"])
def test_a_text_never_exceeds_its_width(text, keep_end):
    for width in range(1, width_of(text)):
        short = shorten(text, width, keep_end=keep_end)
        start, end = short.split("…")

        assert width - 2 <= width_of(short) <= width
        assert text.startswith(start)
        assert text.endswith(end)

    assert shorten(text, width_of(text), keep_end=keep_end) == text


def test_names_that_differ_at_their_end_stay_different():
    names = ["data-orders-postgresql-0", "data-orders-postgresql-1"]

    assert len({shorten(name, 12, keep_end=True) for name in names}) == 2


def test_a_command_is_not_cut():
    """Without its selector, it would delete other pods."""
    assert shorten("run `kubectl delete pods -l app=shop` now", 26) == "run…"
