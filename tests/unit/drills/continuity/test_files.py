"""Reading impact analyses, drill schedules and lists of improvements in the forms that teams use."""

from __future__ import annotations

import json
from pathlib import Path
from textwrap import indent

import pytest
import yaml
from jsonschema import Draft202012Validator

from pytest_k8sha.checks.restore import bia as restore_bia
from pytest_k8sha.cli import schema
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.drills.continuity import files
from pytest_k8sha.experiments.backups import plan
from pytest_k8sha.models.impact_analysis import bia, documents

EXAMPLES = Path(__file__).parents[4] / "fixtures" / "continuity"

CONFIGMAP_LIST = """\
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: ConfigMap
  data:
    run.sh: 'a: b: {'
"""
CONFIGMAP_WITH_MISTAKES = """\
kind: ConfigMap
data:
  bia.yaml: |
    # 影响分析
    business_services:
    - name: 商店
      RTO: 1h
      rpo: soon
      criticality: high
"""


def analysis_text(section="services", **fields):
    """Returns an impact analysis with one service, on one line."""
    service = {"name": "商店", "criticality": "high", "rto": "1h", "rpo": "5m", **fields}
    return f"{section}: [{json.dumps(service, ensure_ascii=False)}]\n"


@pytest.fixture
def path(tmp_path):
    return tmp_path / "bia.yaml"


def problems_in(path):
    with pytest.raises(FileProblems) as caught:
        files.load([path])
    return caught.value.problems


@pytest.fixture(scope="module")
def examples():
    return files.load([EXAMPLES])


def example_as_json(kind):
    document = yaml.safe_load((EXAMPLES / f"{kind}.yaml").read_text())
    if document.get("kind") == "ConfigMap":
        document = yaml.safe_load(document["data"][f"{kind}.yaml"])
    return json.loads(json.dumps(document, default=str))  # JSON has no dates


class TestBundledExamples:
    def test_a_service_has_its_objectives_in_seconds(self, examples):
        (analysis,) = examples.impact_analyses
        shop = analysis.content.services[0]

        assert shop.name == "网上商店"
        assert shop.rto == 1800
        assert shop.rpo == 300

    def test_a_service_has_its_priority_and_impact(self, examples):
        (analysis,) = examples.impact_analyses
        shop = analysis.content.services[0]

        assert shop.priority == 2
        assert shop.impact == {"financial": "high", "reputation": "high"}

    def test_scenarios_have_their_estimated_rto(self, examples):
        (analysis,) = examples.impact_analyses

        assert [scenario.estimated_rto for scenario in analysis.content.scenarios] == [120, 600]

    def test_drills_have_their_dates(self, examples):
        (schedule,) = examples.schedules

        dates = [str(drill.date) for _, drill in schedule.content.drills()]

        assert dates == ["2026-02-10", "2026-09-08"]

    def test_improvements_have_their_status(self, examples):
        (tracking,) = examples.trackings

        assert [item.status for item in tracking.content.improvements] == ["completed", "planned"]


@pytest.mark.parametrize("kind", ["bia", "schedule", "improvements"])
class TestSchema:
    def test_accepts_the_example(self, kind):
        validator = Draft202012Validator(schema.of(kind))

        assert list(validator.iter_errors(example_as_json(kind))) == []

    def test_rejects_an_empty_document(self, kind):
        assert not Draft202012Validator(schema.of(kind)).is_valid({})


class TestAcceptedInput:
    @pytest.mark.parametrize("style", ["|", '"', "'", ">"])
    def test_a_configmap_may_embed_the_file_in_any_scalar_style(self, path, style):
        text = "services:\n- {name: 商店, criticality: high, rto: 1h, rpo: 5m}\n"
        entry = yaml.dump({"bia.yaml": text}, default_style=style, allow_unicode=True)
        path.write_text(CONFIGMAP_LIST + indent(entry, "    "))

        assert bia.load(path).services[0].name == "商店"

    @pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
    def test_windows_files_with_full_width_letters_are_read(self, path, encoding):
        text = "---\nbusiness_services:\n- name: 商店\n  criticality: \uff28igh\n  rto: 1h\n  rpo: '0'\n"
        path.write_text(text, encoding=encoding, newline="\r\n")

        (service,) = bia.load(path).services

        assert service.criticality == "high"
        assert service.rto == 3600
        assert service.rpo == 0

    def test_custom_keys_are_ignored(self, path):
        path.write_text(analysis_text(on_call="王伟", wiki=None))

        assert bia.load(path).services[0].name == "商店"

    def test_a_number_under_services_means_seconds(self, path):
        path.write_text(analysis_text(rto=30, rpo=0))

        assert bia.load(path).services[0].rto == 30

    def test_a_business_service_may_have_an_undeclared_dependency(self, path):
        path.write_text(analysis_text("business_services", dependencies=["LDAP"]))

        assert bia.load(path).dependency("LDAP") is None

    def test_a_service_may_depend_on_a_critical_resource(self, path):
        path.write_text(
            analysis_text(dependencies=["LDAP"]) + "critical_resources: [{name: LDAP}]\n"
        )

        assert isinstance(bia.load(path).dependency("LDAP"), bia.Resource)


class TestRejectedInput:
    def test_each_mistake_in_a_configmap_has_its_line_in_the_outer_file(self, path):
        path.write_text(CONFIGMAP_WITH_MISTAKES)

        problems = problems_in(path)

        assert [(problem.line, problem.field, problem.message) for problem in problems] == [
            (7, "business_services.0.RTO", "is not known; did you mean 'rto'?"),
            (6, "business_services.0.rto", "Field required"),
            (
                8,
                "business_services.0.rpo",
                "'soon' is not a duration; write it as 30s, 15m, 1h30m or 30d",
            ),
        ]

    def test_a_date_must_begin_with_the_year(self, path):
        path.write_text(
            "annual_drills:\n- quarter: 1\n  drills:\n  - name: a\n    date: 01/02/2026\n"
        )

        (problem,) = problems_in(path)

        assert problem.line == 5
        assert problem.field == "annual_drills.0.drills.0.date"
        assert "'01/02/2026' is not a date that begins with the year" in problem.message

    def test_a_key_and_its_alias_are_mutually_exclusive(self, path):
        path.write_text(analysis_text(priority=1, recovery_priority=2))

        (problem,) = problems_in(path)

        assert problem.field == "services.0.recovery_priority"
        assert "means the same as 'priority'" in problem.message

    def test_a_nonzero_objective_of_a_business_service_needs_a_unit(self, path):
        path.write_text(analysis_text("business_services", rto=30, rpo=0))

        (problem,) = problems_in(path)

        assert problem.line == 1
        assert problem.field == "business_services.0.rto"
        assert problem.message == "30 has no unit; write it as 30s, 30m or 30h"

    def test_a_dependency_under_services_must_be_declared(self, path):
        path.write_text(analysis_text(dependencies=["LDAP"]))

        with pytest.raises(
            FileProblems, match="there is no service 'LDAP', and no critical resource"
        ):
            bia.load(path)


class TestFolderWithUnrelatedFiles:
    @pytest.fixture
    def folder(self, tmp_path):
        (tmp_path / "deployment.yaml").write_text("kind: Deployment\nspec: {}\n")
        (tmp_path / "compose.yaml").write_text("services: {web: {image: a}}\n")
        (tmp_path / "template.yaml").write_text("{{ if .Values.a }}\nkind: Pod\n{{ end }}\n")
        return tmp_path

    def test_unrelated_files_are_skipped(self, folder):
        (folder / "bia.yaml").write_text(analysis_text())

        assert files.load([folder]).counts == {"service": 1, "drill": 0, "improvement": 0}

    @pytest.mark.parametrize("name", [".", "deployment.yaml"], ids=["folder", "file"])
    def test_a_path_with_only_unrelated_content_is_an_error(self, folder, name):
        with pytest.raises(FileProblems, match="has none of the keys services, business_services"):
            files.load([folder / name])

    def test_a_malformed_schedule_is_not_skipped(self, folder):
        (folder / "bia.yaml").write_text(analysis_text())
        (folder / "schedule.yaml").write_text("annual_drills:\n\t- quarter: Q1\n")

        with pytest.raises(FileProblems, match=r"schedule\.yaml:2: is not YAML"):
            files.load([folder])


def subjects(judge, verdict):
    return [finding.subject for finding in judge.findings if finding.verdict is verdict]


class TestRestoreSuite:
    def test_a_restore_plan_takes_its_objectives_from_the_analysis(self, tmp_path):
        path = tmp_path / "plan.yaml"
        path.write_text(f"bia: {EXAMPLES / 'bia.yaml'}\nobjectives: {{service: 网上商店}}\n")

        assert plan.load(path).objectives.rto == 1800

    @pytest.mark.parametrize("rule", [restore_bia.fitting, restore_bia.feasible])
    def test_the_example_passes(self, rule):
        judge = Judge()

        rule(judge, bia.load(EXAMPLES / "bia.yaml"))

        assert judge.conclude()[0] is Verdict.PASSED

    def test_a_dependency_need_not_have_an_rpo(self):
        judge = Judge()

        restore_bia.fitting(judge, bia.load(EXAMPLES / "bia.yaml"))

        assert subjects(judge, Verdict.NOT_EVALUATED) == [
            "网上商店 depends on 短信平台: RPO",
            "月度报表 depends on 备份存储: RPO",
        ]

    def test_a_scenario_that_exceeds_an_rto_fails(self):
        (document,) = documents.read(EXAMPLES / "bia.yaml")
        document.data["recovery_strategies"][1]["estimated_rto"] = "20m"
        judge = Judge()

        restore_bia.feasible(judge, bia.of(document))

        assert subjects(judge, Verdict.FAILED) == ["订单数据库: 区域故障"]
