"""The status of a cluster keeps its keys and states in JSON and in records."""

from pytest_k8sha import Overview
from pytest_k8sha.cli.production.fleet import show
from pytest_k8sha.models.fleet import table
from pytest_k8sha.models.fleet.cluster_status import ClusterStatus


def test_the_json_of_a_status_keeps_its_keys():
    assert ClusterStatus("east").as_dict().keys() >= {"serves", "ends", "sort", "addressless"}


def test_a_record_keeps_the_earlier_state():
    (row,) = table.rows(Overview([ClusterStatus("east")]), now=0)

    assert row["state"] == "well"


def test_the_terminal_shows_the_label_of_the_state(capsys):
    show(Overview([ClusterStatus("east")]))

    rows = [line.split()[:2] for line in capsys.readouterr().out.splitlines()]
    assert ["east", "healthy"] in rows
