"""The fixture `invariant` in tests without a search."""

TESTS = """
def test_holds_later(invariant):
    values = iter([1, 0])
    invariant(lambda: next(values) == 0, within=60)

def test_violated(invariant):
    charges = []

    @invariant(within=0)
    def no_charge():
        assert not charges

    charges.append(1)

def test_violated_after_a_failure(invariant):
    @invariant(within=0)
    def balanced():
        pytest.fail("one charge" + " too many")

    raise ConnectionError

@pytest.fixture
def ledger(invariant):
    entries = []
    invariant(lambda: not entries, within=0)
    yield entries
    entries.clear()

def test_of_a_fixture(ledger):
    ledger.append(1)

def test_error(invariant):
    invariant(lambda: open("absent"), within=0)

def test_tuple(invariant):
    invariant(lambda: (1 == 2, "always true"))

def test_no_function(invariant):
    invariant(1 == 1)

def test_coroutine(invariant):
    @invariant
    async def never_awaited():
        pass
"""


def test_only_an_invariant_that_was_seen_to_hold_passes(inner):
    inner.write(TESTS)

    output = inner.run().stdout.str()

    assert inner.verdicts() == {
        "test_holds_later": "passed",
        "test_violated": "failed",
        "test_violated_after_a_failure": "failed",
        "test_of_a_fixture": "failed",
        "test_error": "inconclusive",
        "test_tuple": "failed",
        "test_no_function": "failed",
        "test_coroutine": "failed",
    }
    assert "one charge too many" in output
