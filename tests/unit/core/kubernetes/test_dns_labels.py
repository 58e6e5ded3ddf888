"""Which texts may name a namespace."""

import pytest

from pytest_k8sha.core.kubernetes.names import is_dns_label


@pytest.mark.parametrize("text", ["a", "1st", "team--a", "a" * 63])
def test_a_dns_label_is_accepted(text):
    assert is_dns_label(text)


@pytest.mark.parametrize("text", ["", "-a", "a-", "a.b", "a_b", "Shop", "shop\n", "a" * 64])
def test_any_other_text_is_rejected(text):
    assert not is_dns_label(text)
