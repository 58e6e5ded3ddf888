"""The files of business continuity are read as teams keep them."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
import yaml
from jsonschema import Draft202012Validator

from pytest_k8sha.cli import schema
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.disaster_recovery.backup import plan
from pytest_k8sha.disaster_recovery.continuity import bia, documents, files
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.suites.restore import bia as restore_bia

EXAMPLES = Path(__file__).parents[4] / "fixtures" / "continuity"

SERVICE = "name: 商店, criticality: high, rto: 1h, rpo: 5m"


def problems(path: Path, text: str) -> list[tuple[int, str, str]]:
    """The mistakes of a file with this text."""
    path.write_text(text)
    with pytest.raises(FileProblems) as error:
        files.load([path])
    return [(problem.line, problem.field, problem.message) for problem in error.value.problems]


def test_a_folder_is_read_by_what_its_files_hold() -> None:
    """The impact analysis in a ConfigMap and the plain files beside it, with the values that stand there."""
    opened = files.load([EXAMPLES])
    (analysis,), (calendar,), (tracking,) = (
        opened.impact_analyses,
        opened.schedules,
        opened.trackings,
    )
    shop = analysis.content.services[0]
    assert (shop.name, shop.rto, shop.rpo, shop.priority) == ("网上商店", 1800, 300, 2)
    assert shop.impact == {"financial": "high", "reputation": "high"}
    assert [scenario.estimated_rto for scenario in analysis.content.scenarios] == [120, 600]
    assert [str(drill.date) for _, drill in calendar.content.drills()] == [
        "2026-02-10",
        "2026-09-08",
    ]
    assert [improvement.status for improvement in tracking.content.improvements] == [
        "completed",
        "planned",
    ]


def test_the_examples_are_as_their_schemas_say() -> None:
    """An editor that knows `k8sha schema` accepts each spelling of a key, and misses one that must be there."""
    wrapped = yaml.safe_load((EXAMPLES / "bia.yaml").read_text())["data"]["bia.yaml"]
    for kind, text in (
        ("bia", wrapped),
        ("schedule", (EXAMPLES / "schedule.yaml").read_text()),
        ("improvements", (EXAMPLES / "improvements.yaml").read_text()),
    ):
        data = json.loads(json.dumps(yaml.safe_load(text), default=str))  # dates are texts in JSON
        Draft202012Validator(schema.of(kind)).validate(data)
        assert not Draft202012Validator(schema.of(kind)).is_valid({})


@pytest.mark.parametrize("style", ["|", '"', "'", ">"])
def test_a_configmap_may_quote_the_file(style: str, tmp_path: Path) -> None:
    """As `kubectl get` prints it, alone or in a list, beside values that are no YAML."""
    text = f"services:\n- {{{SERVICE}}}\n"
    dumped = yaml.dump({"a": text}, default_style=style, allow_unicode=True).partition(": ")[2]
    path = tmp_path / "list.yaml"
    path.write_text(
        "apiVersion: v1\nkind: List\nitems:\n- apiVersion: v1\n  kind: ConfigMap\n  data:\n    run.sh: 'a: b: {'\n"
        f"    bia.yaml: {dumped.replace(chr(10), chr(10) + '      ')}\n"
    )
    assert bia.load(path).services[0].name == "商店"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_files_of_windows_are_read(encoding: str, tmp_path: Path) -> None:
    """With its line ends and byte-order marks, and the wide letters of an input method."""
    path = tmp_path / "bia.yaml"
    text = "---\r\nbusiness_services:\r\n- name: 商店\r\n  criticality: \uff28igh\r\n  rto: 1h\r\n  rpo: '0'\r\n"
    path.write_bytes(text.encode(encoding))
    (service,) = bia.load(path).services
    assert (service.criticality, service.rto, service.rpo) == ("high", 3600, 0)


def test_mistakes_have_the_line_of_the_file(tmp_path: Path) -> None:
    """All of them, inside a ConfigMap as well: a misspelt key beside a missing one, and a date with two readings."""
    assert problems(
        tmp_path / "a.yaml",
        "kind: ConfigMap\ndata:\n  bia.yaml: |\n    # 影响分析\n    business_services:\n    - name: 商店\n"
        "      RTO: 1h\n      rpo: soon\n      criticality: high\n",
    ) == [
        (7, "business_services.0.RTO", "is not known; did you mean 'rto'?"),
        (6, "business_services.0.rto", "Field required"),
        (
            8,
            "business_services.0.rpo",
            "'soon' is not a duration; write it as 30s, 15m, 1h30m or 30d",
        ),
    ]
    ((line, field, message),) = problems(
        tmp_path / "b.yaml",
        "annual_drills:\n- quarter: 1\n  drills:\n  - name: a\n    date: 01/02/2026\n",
    )
    assert (line, field) == (5, "annual_drills.0.drills.0.date")
    assert "'01/02/2026' is not a date that begins with the year" in message


def test_keys_of_other_readers_are_left_alone(tmp_path: Path) -> None:
    """A team's own keys are no mistake; a key that is given in both spellings is one."""
    path = tmp_path / "bia.yaml"
    path.write_text(f"services:\n- {{{SERVICE}, on_call: 王伟, wiki: null}}\n")
    assert bia.load(path).services[0].name == "商店"
    ((_, field, message),) = problems(
        path, f"services:\n- {{{SERVICE}, priority: 1, recovery_priority: 2}}\n"
    )
    assert field == "services.0.recovery_priority"
    assert "means the same as 'priority'" in message


def test_a_folder_may_have_other_files(tmp_path: Path) -> None:
    """Manifests, Compose files and templates are passed over. A broken file of business continuity is a mistake, and so
    is a path without any such file."""
    (tmp_path / "deployment.yaml").write_text("kind: Deployment\nspec: {}\n")
    (tmp_path / "compose.yaml").write_text("services: {web: {image: a}}\n")
    (tmp_path / "template.yaml").write_text("{{ if .Values.a }}\nkind: Pod\n{{ end }}\n")
    for path in (tmp_path, tmp_path / "deployment.yaml"):
        with pytest.raises(FileProblems, match="has none of the keys services, business_services"):
            files.load([path])
    (tmp_path / "bia.yaml").write_text(f"services:\n- {{{SERVICE}}}\n")
    assert files.load([tmp_path]).counts == {"service": 1, "drill": 0, "improvement": 0}
    (tmp_path / "schedule.yaml").write_text("annual_drills:\n\t- quarter: Q1\n")
    with pytest.raises(FileProblems, match=r"schedule\.yaml:2: is not YAML"):
        files.load([tmp_path])


def test_an_objective_of_a_business_service_has_a_unit(tmp_path: Path) -> None:
    """30 may be minutes. In `services` a number is seconds, as it was before the other form was read."""
    path = tmp_path / "bia.yaml"
    text = "services: [{name: a, criticality: low, rto: 30, rpo: 0}]\n"
    path.write_text(text)
    assert bia.load(path).services[0].rto == 30
    assert problems(path, f"business_{text}") == [
        (1, "business_services.0.rto", "30 has no unit; write it as 30s, 30m or 30h")
    ]


def test_only_business_services_depend_on_things_outside(tmp_path: Path) -> None:
    """In `services` an unknown name is a mistake, unless it is a critical resource."""
    path = tmp_path / "bia.yaml"
    text = f"- {{{SERVICE}, dependencies: [LDAP]}}\n"
    path.write_text(f"business_services:\n{text}")
    assert bia.load(path).dependency("LDAP") is None
    path.write_text(f"services:\n{text}critical_resources: [{{name: LDAP}}]\n")
    assert isinstance(bia.load(path).dependency("LDAP"), bia.Resource)
    path.write_text(f"services:\n{text}")
    with pytest.raises(FileProblems, match="there is no service 'LDAP', and no critical resource"):
        bia.load(path)


def test_the_restore_suite_judges_such_a_file(tmp_path: Path) -> None:
    """A restore plan takes its objectives from it. A dependency without objectives is not evaluated. A scenario that
    outlasts an RTO fails."""
    path = tmp_path / "plan.yaml"
    path.write_text(f"bia: {EXAMPLES / 'bia.yaml'}\nobjectives: {{service: 网上商店}}\n")
    assert plan.load(path).objectives.rto == 1800
    example, judge = bia.load(EXAMPLES / "bia.yaml"), Judge()
    restore_bia.fitting(judge, example)
    assert judge.conclude()[0] is Verdict.PASSED
    skipped = [
        finding.subject for finding in judge.findings if finding.verdict is Verdict.NOT_EVALUATED
    ]
    assert skipped == [
        f"网上商店 depends on 短信平台: {objective}" for objective in ("RTO", "RPO")
    ] + ["月度报表 depends on 备份存储: RPO"]
    judge = Judge()
    restore_bia.feasible(judge, example)
    assert judge.conclude()[0] is Verdict.PASSED
    (document,) = documents.read(EXAMPLES / "bia.yaml")
    document.data["recovery_strategies"][1]["estimated_rto"] = "20m"
    judge = Judge()
    restore_bia.feasible(judge, bia.of(document))
    failed = [finding.subject for finding in judge.findings if finding.verdict is Verdict.FAILED]
    assert failed == ["订单数据库: 区域故障"]
