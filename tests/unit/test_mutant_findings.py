"""The bundled mutants expect cause codes that exist. This needs no cluster, unlike the proofs of most mutants."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import pytest_k8sha
from pytest_k8sha.checks import mutants
from pytest_k8sha.results.problems.cause_table import cause_table


@pytest.fixture(scope="module")
def bundled():
    return mutants.built_in()


@pytest.fixture(scope="module")
def expected_codes(bundled):
    return {
        (check, code)
        for mutant in bundled.values()
        for finding in mutant.findings
        for code in finding.code.split(" | ")
        for check in ([finding.check] if finding.check else mutant.checks)
    }


def test_each_expected_code_has_a_cause_in_the_table_of_its_check(expected_codes):
    rows = cause_table().rows

    def has_row(check, code):
        return any(
            not row or f"{code}:".startswith(f"{row}:") or row.startswith(f"{code}:")
            for row in rows[check]
        )

    assert expected_codes
    assert sorted(pair for pair in expected_codes if not has_row(*pair)) == []


def test_each_expected_code_occurs_in_the_source(expected_codes):
    """Most checks have one row for all of their codes, so the table alone would accept a misspelt code."""
    source = "\n".join(
        path.read_text() for path in Path(pytest_k8sha.__file__).parent.rglob("*.py")
    )
    source = re.sub(r"(?s)\n    causes=\[.*?\],\n", "", source)
    literals = set(re.findall(r"""(?<=["'])[a-z][a-z0-9-]*(?=["':{])""", source))
    # Some codes are composed, as in f"{scope}-admitted:{name}" and f"policy-{action}".
    literals |= {
        "monitors-share-node",
        "not-available",
        "policy-removed",
        "policy-weakened",
        "wrong-weights",
    }
    subresources = ("attach", "ephemeralcontainers", "exec", "log", "portforward", "proxy")
    literals |= {f"pod-{subresource}-allowed" for subresource in subresources}
    suffixes = tuple(re.findall(r"""f"\{[^{}]*\}(-[a-z-]+)[":]""", source))
    unknown = {code.partition(":")[0] for _, code in expected_codes} - literals
    assert sorted(k for k in unknown if "*" not in k and not k.endswith(suffixes)) == []


def test_each_check_of_a_mutant_has_an_expected_finding(bundled):
    """``says`` would break when a message is reworded. The storage system of a hook reports no cause code."""
    for name, mutant in bundled.items():
        if name != "storage/pool-offline":
            covered = {
                check
                for check in mutant.checks
                if any(f.check in {"", check} for f in mutant.findings)
            }
            assert (mutant.says, covered) == ([], {*mutant.checks}), name
