"""Checks read the settings of a program as that program does."""

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.providers.twin import placeholders
from pytest_k8sha.clusters.usage import control_plane
from pytest_k8sha.models.scripts.shell import Command
from pytest_k8sha.plugin.twins.source_admission import SourceAdmission
from pytest_k8sha.systems.cluster_autoscaler.lint_rules import _may_use_priorities
from pytest_k8sha.systems.eks.pod_addresses import has_more_addresses
from pytest_k8sha.systems.polaris.lint_rules import config_path
from pytest_k8sha.systems.velero.installation import Installation


def velero(*arguments: str) -> Installation:
    template = {"spec": {"containers": [{"name": "velero", "args": arguments}]}}
    deployment = {"metadata": {"namespace": "velero"}, "spec": {"template": template}}
    objects: Any = SimpleNamespace(list=lambda *_: [deployment])
    return Installation(objects, "velero")


def test_a_second_list_of_velero_features_replaces_the_first() -> None:
    """This server takes no CSI snapshots."""
    assert velero("--features=EnableCSI", "--features=Other").flag("features") == "Other"


def test_a_boolean_flag_of_velero_can_be_turned_off_again() -> None:
    """This server copies no files by default."""
    name = "default-volumes-to-fs-backup"

    assert velero(f"--{name}", f"--{name}=false").is_enabled(name) is False


def test_polaris_reads_the_last_configuration() -> None:
    """The short and the long name are one flag."""
    container: Any = SimpleNamespace(argv=["--config", "strict.yaml", "-c", "lax.yaml"])

    assert config_path(container) == "lax.yaml"


@pytest.mark.parametrize(
    ("options", "expected"),
    [("-f a --file=b", "b"), ("--file a -fb", "b"), ("-f a -f -", "-"), ("-f a -f", "a"), ("", "")],
)
def test_a_command_in_a_script_takes_the_last_value_of_an_option(options, expected):
    command = SimpleNamespace(argv=["pg_dump", *options.split()])

    assert Command.option(command, "-f", "--file") == expected


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["--expander=priority", "--expander=random"], False),
        (["--expander=random", "--expander", "priority,least-waste"], True),
        (["--expander=$(EXPANDER)"], True),
        (["sh", "-c", 'cluster-autoscaler --expander="priority"'], True),
        (["sh", "-c", 'FLAGS="--expander=priority"; cluster-autoscaler $FLAGS'], True),
        ([], False),
    ],
)
def test_cluster_autoscaler_uses_the_last_expander_flag(arguments, expected):
    assert _may_use_priorities(arguments) is expected


def test_etcd_has_the_last_quota_in_its_script() -> None:
    """Some distributions start it with a shell."""
    command = ["sh", "-c", "exec etcd --quota-backend-bytes=9000 --quota-backend-bytes 1000"]
    metadata = {"name": "etcd-a", "ownerReferences": [{"kind": "Node"}]}
    pod = {"metadata": metadata, "spec": {"containers": [{"command": command}]}}

    assert control_plane._etcd_quota([pod]) == 1000


def test_a_copy_knows_authorizers_that_follow_their_flag() -> None:
    """Otherwise it would take its own RBAC for all that the source allows."""
    arguments = placeholders.command_line(
        ["--authorization-mode", "RBAC,Webhook"], has_program=False
    )
    pod = {
        "metadata": {"labels": {"component": "kube-apiserver"}},
        "spec": {"containers": [{"args": arguments}]},
    }
    cluster: Any = SimpleNamespace(snapshot=SimpleNamespace(list=lambda *_: [pod]))

    assert SourceAdmission(cluster).flags == {"--authorization-mode": {"RBAC", "Webhook"}}


def test_only_the_agent_container_configures_the_vpc_cni() -> None:
    """The variable has no effect in another container of its pod."""
    other = {"name": "other", "env": [{"name": "ENABLE_PREFIX_DELEGATION", "value": "true"}]}

    assert has_more_addresses({"containers": [other, {"name": "aws-node"}]}) is False
