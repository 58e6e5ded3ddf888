"""A dashboard in a ConfigMap must be JSON with a title at its top level."""

from __future__ import annotations

import pytest

from tests.unit.systems.prometheus.linting import codes


@pytest.mark.parametrize(
    ("label", "text", "expected"),
    [
        ("grafana_dashboard", '{"title": "Shop"}', []),
        ("grafana_dashboard", '{"expr": "up{job="shop"}"}', ["error invalid-json"]),
        ("grafana_dashboard", '{"dashboard": {"title": "Shop"}}', ["warning api-wrapper"]),
        ("app", '{"dashboard": {"title": "Shop"}}', []),
    ],
)
def test_a_dashboard(label: str, text: str, expected: list[str]) -> None:
    metadata = {"name": "shop", "labels": {label: "1"}}
    assert (
        codes(
            {
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": metadata,
                "data": {"a.json": text},
            }
        )
        == expected
    )
