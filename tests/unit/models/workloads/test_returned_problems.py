"""What the function of a resource check returns counts like what it yields."""

import pytest

from pytest_k8sha.models.workloads.resource_checks import Problem, evaluate_object

CACHE = {"apiVersion": "cache.example.com/v1", "kind": "Memcached", "metadata": {"name": "one"}}


@pytest.mark.parametrize("is_generator", [False, True])
@pytest.mark.parametrize(
    ("value", "verdict"),
    [
        (Problem("few"), "failed"),
        ([Problem("few")], "failed"),
        ("few", "failed"),
        (False, "inconclusive"),
        (True, "inconclusive"),
        (None, "passed"),
        ([], "passed"),
    ],
)
def test_a_returned_value_decides_the_verdict(value, verdict, is_generator):
    def generator(_):
        yield from ()
        return value

    (finding,) = evaluate_object(CACHE, generator if is_generator else lambda _: value)

    assert finding.verdict == verdict
    assert "redacted" not in finding.seen
