"""A query of a monitoring system as the steady state of an experiment or a drill."""

from __future__ import annotations

import operator
import re
from math import isfinite
from typing import Self

from pydantic import Field, field_validator, model_validator

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.plan_file import Seconds  # noqa: TC001 - pydantic reads the annotation
from pytest_k8sha.experiments.probes.metric_sources import MetricSample, MetricsServer

_COMPARISONS = {
    "<=": operator.le,
    ">=": operator.ge,
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    ">": operator.gt,
}
_EXPECTATION = re.compile(
    rf"\s*({'|'.join(_COMPARISONS)})\s*([-+]?(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?)\s*", re.ASCII
)


class SteadyQuery(MetricsServer):
    """A query, and the values that it has while the service is healthy."""

    query: str = Field(
        min_length=1, description="a query that returns values, without a comparison at its top"
    )
    expect: str = Field(description="a comparison that every series must meet, such as '< 0.01'")
    series: int = Field(
        default=1, ge=1, description="the least number of series, such as one for each cluster"
    )
    max_age: Seconds = Field(
        default=120.0, gt=0, alias="maxAge", description="older samples count as no data"
    )

    @field_validator("expect")
    @classmethod
    def _validate_expectation(cls, text: str) -> str:
        if not _EXPECTATION.fullmatch(text):
            raise ValueError(
                f"{text!r} is not one of {', '.join(_COMPARISONS)} and a number, such as '< 0.01'"
            )
        return text.strip()

    @model_validator(mode="after")
    def _validate_query(self) -> Self:
        problem = self.source.query_problem(self.query)
        if problem:
            raise ValueError(f"query: {problem}")
        return self

    def observe(self, since: float | None = None) -> tuple[bool | None, str]:
        """Returns whether the expectation is met, and what was measured. None stands for an error, an empty result, a
        value that is not a number, and stale data. With ``since``, a time of `core.clock.now`, older samples are stale.

        Raises `UsageError` if the token cannot be read.
        """
        client = self.connect()
        title = " ".join(self.query.split())
        try:
            # The first evaluation only finds the labels of the result.
            labels = {label for sample in client.evaluate(self.query) for label in sample.labels}
            limit = self.max_age if since is None else min(self.max_age, clock.now() - since)
            age = client.data_age(self.query, labels)
            # Evaluate again, so that the values are no older than that age.
            samples = client.evaluate(self.query)
        except Inconclusive as error:
            return None, f"{title}: {error}"

        if len(samples) < self.series:
            return None, f"{title} returns {len(samples)} series, and needs at least {self.series}"
        if age is None:
            return None, f"{title} selects no series that has a current sample"
        if age > limit:
            return (
                None,
                f"{title} reads stale data: a sample is {age:.1f} s old, and {limit:.1f} s are allowed",
            )

        match = _EXPECTATION.fullmatch(self.expect)
        assert match  # noqa: S101 - checked by the validator
        relation, number = match.groups()
        compare = _COMPARISONS[relation]

        # A series that misses the expectation decides, even if another one is not a number.
        for sample in samples:
            if isfinite(sample.value) and not compare(sample.value, float(number)):
                return False, f"{title} is {_describe(sample)}, not {self.expect}"

        undefined = next((sample for sample in samples if not isfinite(sample.value)), None)
        if undefined:
            return None, f"{title} is {_describe(undefined)}, as after a division by zero"

        values = (
            _describe(samples[0])
            if len(samples) == 1
            else f"{self.expect} for all {len(samples)} series"
        )
        return True, f"{title} is {values}"


def _describe(sample: MetricSample) -> str:
    labels = ", ".join(
        f"{name}={value}" for name, value in sample.labels.items() if name != "__name__"
    )
    if labels:
        return f"{sample.value:g} for {labels}"
    return f"{sample.value:g}"
