"""The error for a method of `Cluster` that needs a test, and is called outside of one."""

from pytest_k8sha.core.errors import UsageError

USE_FIXTURE = "take the cluster from the fixture `cluster` or `fleet`"
CALL_IN_TEST = "call this in a test, or while a fixture is set up"


def no_test_error(remedy: str = USE_FIXTURE) -> UsageError:
    """Returns the error to raise. The default remedy suits a cluster that no fixture has provided."""
    return UsageError("no test is running", remedy=remedy)
