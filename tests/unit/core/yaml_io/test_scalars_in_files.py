"""Each of k8sha's file formats reads a scalar by the type of its field."""

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters import spec as fleet
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.drills import files as drills
from pytest_k8sha.models.impact_analysis import bia
from pytest_k8sha.models.tenants.discovery import mapping


def drill_text(drill_type="tabletop", step="{name: Decide, manual: {question: 'Fail over?'}}"):
    return (
        f"type: {drill_type}\n"
        "scenario: A zone fails.\n"
        "people: {operator: A, approver: B}\n"
        f"steps:\n- {step}\n"
    )


def test_the_strings_of_a_service_stay_as_written(write):
    path = write("services:\n- {name: no, criticality: low, rto: 1h, rpo: 0, impact: 1.10}\n")

    (service,) = bia.load(path).services

    assert service.name == "no"
    assert service.impact == "1.10"


def test_a_boolean_is_not_a_recovery_objective(write):
    """As 0, it would be the strictest objective."""
    path = write("services:\n- {name: web, criticality: low, rto: 1h, rpo: no}\n")

    with pytest.raises(FileProblems, match=r":2: services\.0\.rpo: 'no'"):
        bia.load(path)


def test_the_arguments_of_a_drill_step_stay_as_written(write):
    path = write(drill_text(step="{name: Upgrade, command: [echo, 1.30, 0755, on]}"))

    (step,) = drills.load(path, strict=False).spec.steps

    assert step.command == ["echo", "1.30", "0755", "on"]


@pytest.mark.parametrize("day", ["3/4/2027", "86400"], ids=["day-or-month-first", "unix-time"])
def test_an_ambiguous_date_is_refused_with_an_example(write, day):
    path = write(f"{drill_text()}next_date: {day}\n")

    with pytest.raises(FileProblems, match=r"next_date: .*2024-01-31"):
        drills.load(path)


@pytest.mark.parametrize("spelling", ["Tabletop", "table-top"])
def test_a_tabletop_exercise_is_recognized_in_any_spelling(write, spelling):
    """Otherwise the evidence would call it a test."""
    path = write(drill_text(drill_type=spelling))

    assert drills.load(path).spec.type == "tabletop"


def test_the_name_of_a_cluster_stays_as_written(write):
    path = write("clusters:\n  no: {nodes: 2}\n")

    assert list(fleet.from_file(path, Registry()).clusters) == ["no"]


def test_a_boolean_is_not_a_node_count(write):
    path = write("clusters:\n  no: {nodes: yes}\n")

    with pytest.raises(FileProblems, match=r"clusters\.no\.nodes"):
        fleet.from_file(path, Registry())


def test_the_names_of_a_tenant_and_its_namespaces_stay_as_written(write):
    path = write(
        "tenants:\n"
        "- {name: on, namespaces: [no], personas: {workload: {serviceAccount: default}}}\n"
        "---\n"
    )

    (tenant,) = mapping.read_file(path).tenants

    assert tenant.name == "on"
    assert tenant.namespaces == ["no"]


def test_a_corrected_metric_with_a_trailing_zero_stays_a_number(write, tmp_path):
    path = write(
        "improvements:\n- {id: A, title: T, status: completed}\n"
        "metrics:\n  completion_rate: 12.50\n"
    )

    CliRunner().invoke(app, ["bcp", "check", str(path), "--fix", "--records", str(tmp_path)])

    assert yaml_io.load(path.read_text())["metrics"] == {"completion_rate": 100}
