"""A shared cluster lasts from its first test to its last."""

TESTS = """
import pytest

events = []

@pytest.fixture(scope="session")
def local_cluster():
    events.append("created")
    yield
    events.append("deleted")

@pytest.fixture(scope="module")
def workload(local_cluster):
    yield
    events.append("workload deleted")

def test_first(local_cluster): pass

def test_between(): assert events == ["created"]

def test_last(workload): assert events == ["created"]

def test_after(): assert events == ["created", "workload deleted", "deleted"]
"""


def test_a_cluster_is_deleted_after_its_last_test_and_after_what_depends_on_it(pytester):
    pytester.makepyfile(TESTS)
    pytester.runpytest_inprocess("-p", "tests.idle_clusters", "-p", "no:k8sha").assert_outcomes(
        passed=4
    )
