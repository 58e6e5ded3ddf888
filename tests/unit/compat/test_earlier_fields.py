"""Renamed fields, methods and states work by their earlier names, and JSON keeps its keys."""

from dataclasses import replace

import pytest

from pytest_k8sha import Experiment, Overview
from pytest_k8sha.cli.production.fleet import show
from pytest_k8sha.disaster_recovery.multicluster import table
from pytest_k8sha.disaster_recovery.multicluster.cluster_status import ClusterStatus

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def test_the_earlier_name_reads_the_field():
    assert ClusterStatus("east", credentials_type="token").sort == "token"


def test_the_earlier_name_sets_the_field():
    status = ClusterStatus("east")

    status.sort = "token"

    assert status.credentials_type == "token"


def test_replace_takes_the_earlier_name():
    status = ClusterStatus("east", sort="token")

    assert replace(status, sort="command").credentials_type == "command"


def test_an_override_by_the_earlier_name_is_called():
    class CustomExperiment(Experiment):
        def __init__(self): ...

        def over(self):
            return "custom"

    assert CustomExperiment().mark_undone() == "custom"


def test_the_json_of_a_status_keeps_its_keys():
    assert ClusterStatus("east").as_dict().keys() >= {"serves", "ends", "sort", "addressless"}


def test_a_record_keeps_the_earlier_state():
    (row,) = table.rows(Overview([ClusterStatus("east")]), now=0)

    assert row["state"] == "well"


def test_the_terminal_shows_the_label_of_the_state(capsys):
    show(Overview([ClusterStatus("east")]))

    rows = [line.split()[:2] for line in capsys.readouterr().out.splitlines()]
    assert ["east", "healthy"] in rows
