"""JSON patches in memory give the result of the library that the API server uses."""

import pytest

from pytest_k8sha.core.kubernetes.patches import PatchOperation, apply_step


@pytest.mark.parametrize(
    ("index", "expected"),
    [("0", [7, 1, 2]), ("2", [1, 2, 7]), ("-", [1, 2, 7]), ("-1", [1, 2, 7]), ("-3", [7, 1, 2])],
)
def test_add_inserts_at_the_index(index, expected):
    target = {"ports": [1, 2]}
    apply_step(target, PatchOperation(op="add", path=f"/ports/{index}", value=7))
    assert target == {"ports": expected}


@pytest.mark.parametrize("index", ["3", "-4"])
def test_add_refuses_an_index_outside_the_list(index):
    with pytest.raises(ValueError, match=f"/ports/{index}"):
        apply_step({"ports": [1, 2]}, PatchOperation(op="add", path=f"/ports/{index}", value=7))
