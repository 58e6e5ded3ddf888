"""Syntax of recent Prometheus releases that the parser library lacks is not judged, and never called invalid."""

import pytest

from pytest_k8sha.systems.prometheus import promql


@pytest.mark.parametrize(
    "text",
    [
        "histogram_count(rate(request_seconds[5m]) </ 0.3)",
        "histogram_sum(request_seconds >/ 2) > 10",
        'info(up, {region=~".*"})',
        "up offset min_of(step(), 2m)",
        "up OFFSET STEP()",
    ],
)
def test_new_syntax_is_not_judged(text):
    with pytest.raises(promql.UnsupportedExpression):
        promql.parse(text)


@pytest.mark.parametrize(
    "text", ["up < / 2", 'up{path="</a>"} >', "up > # >/ 1", '{region=~".*"}', "info(up"]
)
def test_a_mistake_that_looks_similar_is_invalid(text):
    with pytest.raises(promql.InvalidExpression):
        promql.parse(text)
