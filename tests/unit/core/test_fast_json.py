"""JSON is read and written in the same way with and without orjson."""

import pytest
import rfc8785

from pytest_k8sha.core import fast_json
from pytest_k8sha.core.safety import record_line


@pytest.fixture(autouse=True, params=["orjson", "standard library"])
def library(request, monkeypatch):
    if request.param == "orjson":
        pytest.importorskip("orjson", reason="orjson has no wheel for this Python")
    else:
        monkeypatch.setattr(fast_json, "HAS_ORJSON", False)
        monkeypatch.delattr(fast_json, "orjson", raising=False)


def test_loads():
    assert fast_json.loads(b'{"a": [1, "\\ud800"]}') == {"a": [1, "\ud800"]}

    with pytest.raises(ValueError):
        fast_json.loads(b'{"a": ')


def test_only_equal_values_have_the_same_fingerprint():
    values = [[1], [True], [1.0], ["1"], {"a": 1}, ["\ud800"], ["\ud801"], [2**70], [2**70 + 1]]

    assert len({fast_json.fingerprint(value) for value in values}) == len(values)
    assert fast_json.fingerprint({"a": [1]}) == fast_json.fingerprint({"a": [1]})


@pytest.mark.parametrize("data", [{"b": 1, "a": "é"}, {"seconds": 2.0}, {"tiny": 1e-7}])
def test_a_record_has_the_same_canonical_form(data):
    """A record that one machine wrote must verify on another."""
    line = {"data": data}

    assert record_line.canonical(rfc8785.dumps(line), line)
    assert not record_line.canonical(rfc8785.dumps(line) + b" ", line)
