"""The linter's verdicts on rules, configurations and flags agree with promtool and with Thanos."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.core.runtime import processes
from tests.integration.helpers.monitoring_rig import program
from tests.unit.systems.prometheus import configuration_cases, rule_cases
from tests.unit.systems.thanos.flag_cases import DOES_NOT_START

SERIES = {
    'up{job="east-1",instance="a"}': "0x10",
    'up{job="east-2",instance="a"}': "1x10",
    'a{job="east-1",instance="a",zone="1"}': "0+9x10",
    'a{job="east-1",instance="a",zone="2"}': "0+1x10",
    'a_bucket{job="east-1",le="1"}': "0+1x10",
    'a_bucket{job="east-1",le="+Inf"}': "0+1x10",
    'kube_node_status_condition{node="a",condition="Ready",status="false"}': "1x10",
}
"""Data with the problems that the alerts of `NEVER_FIRING` are meant to report."""


@pytest.fixture(scope="module")
def promtool() -> Path:
    return program("monitoring", "promtool")


def accepts(promtool: Path, path: Path, content: Any, *command: str) -> bool:
    path.write_text(content if isinstance(content, str) else yaml.safe_dump(content))
    return processes.run([promtool, *command, path], timeout=120, check=False).code == 0


def test_promtool_rejects_exactly_the_rules_that_the_linter_calls_invalid(
    promtool: Path, tmp_path: Path
) -> None:
    def is_valid(*rules: dict[str, Any]) -> bool:
        groups = [{"name": str(number), "rules": [rule]} for number, rule in enumerate(rules)]
        return accepts(
            promtool, tmp_path / "rules.yaml", {"groups": groups}, "check", "rules", "--lint=none"
        )

    ineffective = [
        {"alert": "A", "expr": text} for text in rule_cases.NEVER_FIRING | rule_cases.MISLEADING
    ]
    assert is_valid(*rule_cases.GOOD_RULES, *ineffective)
    assert [rule for rule, _ in rule_cases.REJECTED if is_valid(rule)] == []


def test_the_expressions_that_can_never_fire_return_nothing(promtool: Path, tmp_path: Path) -> None:
    def is_empty(*expressions: str) -> bool:
        test = {
            "interval": "1m",
            "input_series": [
                {"series": series, "values": values} for series, values in SERIES.items()
            ],
            "promql_expr_test": [
                {"expr": text, "eval_time": "8m", "exp_samples": []} for text in expressions
            ],
        }
        return accepts(promtool, tmp_path / "test.yaml", {"tests": [test]}, "test", "rules")

    assert is_empty(*rule_cases.NEVER_FIRING)
    corrected = [
        'up{job=~"east-.*"} == 0',
        'a{zone="1"} - ignoring (zone) a{zone="2"} != 0',
        "count(up == 0) > 0",
    ]
    assert [text for text in corrected if is_empty(text)] == []


def test_promtool_rejects_exactly_the_configurations_that_the_linter_calls_invalid(
    promtool: Path, tmp_path: Path
) -> None:
    def is_valid(old: str, new: str) -> bool:
        text = configuration_cases.CONFIGURATION.replace(old, new)
        # Debian's build lacks this discovery.
        text = re.sub(r" *kubernetes_sd_configs.*\n", "", text)
        return accepts(
            promtool, tmp_path / "prometheus.yml", text, "check", "config", "--syntax-only"
        )

    assert [new for old, new, _ in configuration_cases.REJECTED if is_valid(old, new)] == []
    assert [new for old, new, _ in configuration_cases.ACCEPTED if not is_valid(old, new)] == []


REASONS = {
    "query --store": "unknown long flag '--store'",
    "query --endpoint-strict": "not permitted under strict mode",
    "store": "objstore.config",
    "receive --label": "unquote label value",
    "receive": "no external labels",
    "rule": "no query configuration",
    "compact": "raw resolution must be higher",
}
"""What Thanos prints, by the beginning of the command line."""


@pytest.mark.parametrize("line", [line for line, _ in DOES_NOT_START])
def test_thanos_exits_with_the_flags_that_the_linter_rejects(line: str, tmp_path: Path) -> None:
    (tmp_path / "bucket.yml").write_text(
        yaml.safe_dump({"type": "FILESYSTEM", "config": {"directory": "bucket"}})
    )
    flags = ["http-address", *(["grpc-address"] * (not line.startswith("compact")))]
    flags += ["remote-write.address", "receive.capnproto-address"] * line.startswith("receive")
    argv = [
        program("thanos", "thanos"),
        *line.split(),
        *(f"--{flag}=127.0.0.1:0" for flag in flags),
    ]
    done = processes.run(argv, cwd=tmp_path, timeout=60, check=False)
    reason = next(reason for start, reason in REASONS.items() if line.startswith(start))
    assert (bool(done.code), reason in done.stderr) == (True, True), done.stderr[-1000:]
