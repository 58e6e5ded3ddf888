"""A user without a home directory, as in a container that runs with an arbitrary user id and no HOME."""

import os
import pwd

import pytest

from pytest_k8sha.clusters.kube import kubeconfig
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.settings import Settings


@pytest.fixture(autouse=True)
def no_home(monkeypatch):
    def unknown_user(uid):
        raise KeyError(uid)

    monkeypatch.setattr(pwd, "getpwuid", unknown_user)
    for name in list(os.environ):
        if name.startswith(("HOME", "XDG_", "K8SHA_CACHE", "K8SHA_STATE", "KUBECONFIG")):
            monkeypatch.delenv(name)


def test_the_folders_must_be_named(monkeypatch, tmp_path):
    with pytest.raises(EnvironmentFailure, match="K8SHA_STATE"):
        Settings.from_environment()

    monkeypatch.setenv("K8SHA_CACHE", str(tmp_path))
    monkeypatch.setenv("K8SHA_STATE", str(tmp_path))
    assert Settings.from_environment().state == tmp_path


def test_the_kubeconfig_must_be_named(monkeypatch, tmp_path):
    with pytest.raises(EnvironmentFailure, match="KUBECONFIG"):
        kubeconfig.paths()

    monkeypatch.setenv("KUBECONFIG", str(tmp_path))
    assert kubeconfig.paths() == [tmp_path]
