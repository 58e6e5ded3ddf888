"""An error about a file does not quote a credential from it."""

import traceback

import pytest

from pytest_k8sha.clusters.kube import kubeconfig, manifests
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.experiments.backups.manifests import backup

SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\nstringData: "
KUBECONFIG = "users:\n- name: a\n  user:\n    token: "
INVALID_VALUES = [
    "*hunter2",
    "!hunter2",
    "!hunter2!x y",
    "!!int hunter2",
    "!!bool hunter2",
    "!!binary hunter2",
    "@hunter2",
    '"\\hunter2"',
    "'hunter2",
    "|hunter2",
    "hunter2: x",
    "[hunter2]",
    "{hunter2}",
    "73519024",
    "!<%ffhunter2> x",
]
# A parser may also quote the one character at which it stops.
LEAKS = ["hunter2", "73519024", "'h'", "'@'"]


@pytest.mark.parametrize("value", INVALID_VALUES)
@pytest.mark.parametrize(
    ("prefix", "read"),
    [
        pytest.param(f"{SECRET}\n  key: ", lambda path: manifests.load([path]), id="manifest"),
        pytest.param(f"{SECRET}\n  key: ", backup.read, id="backup"),
        pytest.param(KUBECONFIG, lambda path: kubeconfig.load(str(path)), id="kubeconfig"),
    ],
)
def test_neither_an_error_nor_its_causes_quote_a_credential(write, prefix, read, value):
    path = write(f"{prefix}{value}\n")

    with pytest.raises(FileProblems) as caught:
        read(path)

    printed = "".join(traceback.format_exception(caught.value))
    without_folder = printed.replace(str(path.parent), "")
    assert [leak for leak in LEAKS if leak in without_folder] == []


@pytest.mark.parametrize("data", ["\n  key:hunter2", "{key:hunter2}"], ids=["block", "flow"])
def test_a_missing_space_in_a_secret_is_found_before_the_server_quotes_it(data):
    """The key and the value have become one string."""
    with pytest.raises(FileProblems, match=":4: stringData") as caught:
        manifests.load_text(f"{SECRET}{data}\n", "secret.yaml")

    assert "hunter2" not in str(caught.value)
