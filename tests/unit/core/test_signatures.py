"""Users' functions can annotate parameters with names that only a type checker imports."""

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.catalogue.declaration import ATTRIBUTE
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.writes.functions import require_function
from pytest_k8sha.extension import check

if TYPE_CHECKING:
    from pytest_k8sha import Cluster, Judge


def test_a_check_with_such_annotations_gets_its_fixtures():
    @check(
        "APP-WEB-001", "A title", severity="low", impact="observe", why="A reason.", remedy="A fix."
    )
    def check_something(judge: Judge, cluster: Cluster) -> None:
        """Observes nothing."""

    assert getattr(check_something, ATTRIBUTE).fixtures == ("judge", "cluster")


def test_the_parameters_of_a_write_function_with_such_annotations_are_validated():
    def write(key: Cluster) -> None: ...

    require_function(write, "write", "key")
    with pytest.raises(UsageError):
        require_function(write, "write", "key", "value")
