"""The two ways to evaluate a condition agree."""

from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.models.network.conditions import Junction, Ports, Unknown, assign, is_certain

ATOMS = [*(Ports("TCP", 80, 80, negated=negated) for negated in (False, True)), Ports("UDP")]
ATOMS.append(Unknown("not evaluated"))

conditions = st.recursive(
    st.booleans() | st.sampled_from(ATOMS),
    lambda parts: st.builds(Junction, st.booleans(), st.lists(parts, max_size=3).map(tuple)),
    max_leaves=8,
)
assignments = st.dictionaries(st.sampled_from(ATOMS), st.booleans())


@given(conditions, assignments)
def test_a_condition_is_certain_exactly_if_its_assignment_is_true(condition, values):
    assert is_certain(condition, values.get) is (assign(condition, values.get) is True)
