"""A keyword argument that neither the method nor the chart uses is reported."""

import pytest

from pytest_k8sha import Helm
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.systems.helm.releases.keywords import check_keywords


def test_a_misspelt_parameter_is_refused(tmp_path):
    with pytest.raises(UsageError) as error:
        check_keywords(Helm.check, ["previos"], [tmp_path])

    assert error.value.value == "previos"


def test_only_a_value_that_the_chart_lacks_gives_a_warning(tmp_path):
    (tmp_path / "values.yaml").write_text("namespaces: []\nreplicaCount: 1\n")

    with pytest.warns(UserWarning, match=": replicas$"):
        check_keywords(Helm.install, ["namespaces", "replicas"], [tmp_path])
