"""Minor versions of Kubernetes."""

import pytest

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.versions import minor_of, pod_security_minor, server_minor


@pytest.mark.parametrize(
    "version",
    ["1.33", "1.33+", "v1.33.4-gke.100", "v1.33.4+k3s1", "v1.33.4_vmware.1", "v1.33-eks-1"],
)
def test_the_suffix_of_a_distribution_is_ignored(version: str) -> None:
    """Its digits are no part of the minor version."""
    assert minor_of(version) == 33


@pytest.mark.parametrize("version", ["", "latest", "v2.1.0"])
def test_an_unknown_server_version_is_inconclusive(version: str) -> None:
    """Pod Security would allow more for a version that is taken as 0."""
    with pytest.raises(Inconclusive):
        server_minor(version)


@pytest.mark.parametrize(("label", "minor"), [("v1.30", 30), ("latest", None), ("1.30", None)])
def test_the_version_in_a_pod_security_label(label: str, minor: int | None) -> None:
    """Only the form v1.N pins it."""
    assert pod_security_minor(label) == minor
