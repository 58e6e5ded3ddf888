"""Every pytest child process gets its command line from one module."""

from pytest_k8sha.core.runtime.pytest_command import (
    inherited_environment,
    k8sha_options,
    pytest_command,
)


def test_a_list_repeats_an_option_and_none_omits_it():
    options = k8sha_options(team_label=["a", "b"], fleet=None, team=(), impact="observe")
    assert options == ["--k8sha-team-label=a", "--k8sha-team-label=b", "--k8sha-impact=observe"]


def test_an_empty_filter_reaches_the_plugin():
    """Without the option, the run would cover every namespace."""
    assert k8sha_options(namespace=[""]) == ["--k8sha-namespace="]


def test_the_arguments_come_last(tmp_path):
    """They may end with operands after ``--``."""
    arguments = ["-q", "--", "-test.py"]
    argv = pytest_command(arguments, plugins=["a"], suites_ini=tmp_path / "a.ini", rootdir=tmp_path)
    assert argv[-3:] == arguments


def test_the_options_of_a_calling_pytest_are_not_inherited(monkeypatch):
    monkeypatch.setenv("PYTEST_ADDOPTS", "-k nothing")
    monkeypatch.setenv("KUBECONFIG", "config")
    environment = inherited_environment()
    assert "PYTEST_ADDOPTS" not in environment
    assert environment["KUBECONFIG"] == "config"
