"""The detection matrix: every check passes on the good set-up and fails on each of its mutants, on real clusters."""

from __future__ import annotations

from concurrent.futures import Future
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.model import Impact
from tests import detection
from tests.mutants import fix_proof
from tests.mutants.proofs import marked

ROOT = Path(__file__).resolve().parents[3]
MUTANTS = mutants.load([ROOT / "fixtures" / "mutants"])
CATALOGUE = Catalogue.of([ROOT / "suites"])
CHECKED = sorted({spec.suite for spec in CATALOGUE.checks.values()})


@dataclass(frozen=True)
class Share:
    """One mutant's part of a run that judges many."""

    batch: Future[Any]
    name: str

    def result(self, timeout: float) -> Any:
        return self.batch.result(timeout)[self.name]


def _shares(mutant: mutants.Mutant) -> bool:
    """Whether a mutant can be judged beside others of its kind: it is one of workloads alone."""
    return (
        mutant.suite == "availability"
        and not (mutant.cluster or mutant.faults)
        and all(o["metadata"].get("namespace") == "shop" for o in mutant.overlay)
    )


def _harm(*names: str) -> int:
    """How many checks break something: those that take long."""
    checks = {
        CATALOGUE.checks[check]
        for name in names
        for check in MUTANTS[name].checks
        if check in CATALOGUE.checks
    }
    return sum(check.impact is Impact.DISRUPT for check in checks)


def _known_by(name: str) -> str:
    """The id of a test: what takes members, nodes or zones away takes long, and can be left out by this word."""
    harm = _harm(name) if name in MUTANTS else name == LOSING
    return f"{name}:losses" if harm and name.startswith(LOSING) else name


LOSING = "availability"
"""The suite whose losses take minutes, also where all is good."""


def _ruins(mutant: mutants.Mutant) -> bool:
    """Whether a mutant leaves its cluster in parts that no longer know each other: nothing can be judged there after
    it."""
    return bool((mutant.plan.get("etcd") or {}).get("members"))


BATCH = 14
"""Mutants that one run judges."""


def _lives_beside(mutant: mutants.Mutant) -> bool:
    """Whether a mutant can share the rig: tenants do not see each other, and backups are looked at."""
    if mutant.cluster or mutant.faults:
        return False
    checks = [CATALOGUE.checks[check] for check in mutant.checks if check in CATALOGUE.checks]
    return mutant.suite == "tenancy" or (
        mutant.suite == "restore" and all(check.impact < Impact.DISRUPT for check in checks)
    )


@pytest.fixture(scope="session")
def outcomes(rig: Any, request: pytest.FixtureRequest) -> dict[str, Any]:
    """Every run that the selected tests need, all on their way, the good set-ups first."""
    wanted = [item.callspec.params for item in request.session.items if hasattr(item, "callspec")]
    suites = [params["suite"] for params in wanted if "suite" in params]
    names = [params["name"] for params in wanted if "name" in params]
    found = {f"{suite}/good": rig.submit(suite, rig.good, suite) for suite in suites}
    together = []
    shared = [name for name in names if _shares(MUTANTS[name])]
    # Those that are looked at, and those of which a node and a zone are taken away.
    for some in ([n for n in shared if not _harm(n)], [n for n in shared if _harm(n)]):
        if some:
            batch = rig.apart(LOSING, rig.batch, [MUTANTS[name] for name in some])
            found |= {name: Share(batch, MUTANTS[name].name) for name in some}
            together += some
    for suite in ("tenancy", "restore"):
        beside = [
            name for name in names if MUTANTS[name].suite == suite and _lives_beside(MUTANTS[name])
        ]
        for start in range(0, len(beside), BATCH):
            batch = rig.submit(
                suite, rig.aliases, [MUTANTS[name] for name in beside[start : start + BATCH]]
            )
            found |= {
                name: Share(batch, MUTANTS[name].name) for name in beside[start : start + BATCH]
            }
        together += beside
    fleet = [name for name in names if MUTANTS[name].suite == "failover"]
    if fleet:
        batch = rig.submit("failover", rig.fleets, [MUTANTS[name] for name in fleet])
        found |= {name: Share(batch, MUTANTS[name].name) for name in fleet}
        together += fleet
    groups: dict[str, list[str]] = {}
    for name in set(names) - set(together):
        if MUTANTS[name].together:
            groups.setdefault(f"{MUTANTS[name].suite}/{MUTANTS[name].together}", []).append(name)
    for members in sorted(groups.values(), key=lambda names: -_harm(*names)):
        some = [MUTANTS[name] for name in sorted(members)]
        own = any(mutant.cluster or mutant.faults for mutant in some)
        judge = rig.tenants if some[0].suite == "tenancy" else rig.together
        batch = (rig.apart if own else rig.submit)(some[0].suite, judge, some)
        found |= {name: Share(batch, MUTANTS[name].name) for name in members}
        together += members
    rest = set(names) - set(together)
    for name in sorted(rest, key=lambda name: (_ruins(MUTANTS[name]), -_harm(name), name)):
        mutant = MUTANTS[name]
        own = mutant.cluster or mutant.faults
        found[name] = (
            rig.apart(mutant.suite, rig.mutant, mutant)
            if own
            else rig.submit(mutant.suite, rig.mutant, mutant)
        )
    return found


def _fetch(rig: Any, outcomes: dict[str, Any], name: str) -> Any:
    outcome = outcomes[name].result(timeout=900)
    rig.matrix.seconds[name] = round(outcome.seconds, 2)
    for result in outcome.results:
        rig.matrix.put(result["check"], name, result["verdict"])
    return outcome


DECLARED: tuple[str, ...] = (
    "RST-VEL-",
    "RST-JOB-",
    "RST-PGR-",
    "RST-COV-",
    "RST-CLU-",
    "FLT-DRF-",
    "FLT-FED-",
    "FLT-DNS-",
    "FLT-MCS-",
    "FLT-NET-003",
    "AVL-STO-004",
)
"""Checks of what a plan declares or an extension brings; they are proved where there is one."""
DECLARED += ("FLT-RNG-001", "FLT-XDN-", "AVL-VIP-", "AVL-HAP-", "AVL-KPL-")
DECLARED += ("AVL-USE-001", "AVL-USE-002")  # they need metrics
DECLARED += ("FLT-MON-", "AVL-VCL-", "TEN-VCL-", "TEN-GST-")
DECLARED += ("AVL-WIF-", "AVL-CHG-", "AVL-UPG-", "AVL-STA-008", "AVL-STA-009", "AVL-STA-010")
DECLARED += ("RST-ETC-009",)  # it needs a node that runs etcd
DECLARED += ("RST-CFG-001",)  # it needs a CronJob or a Schedule
DECLARED += ("AVL-REL-",)  # tests/integration/charts


@pytest.mark.proof
@pytest.mark.parametrize("suite", CHECKED, ids=_known_by)
def test_every_check_passes_on_the_good_set_up(
    suite: str, rig: Any, outcomes: dict[str, Any]
) -> None:
    """Each check of the suite passes; one that is not evaluated says that it lacks a capability of this rig."""
    outcome = _fetch(rig, outcomes, f"{suite}/good")
    checks = [check for check, spec in CATALOGUE.checks.items() if spec.suite == suite]
    seen = {check: set(outcome.verdicts(check)) for check in checks}
    needing = {c for c in checks if CATALOGUE.checks[c].requires or CATALOGUE.checks[c].promises}
    needing |= {check for check in checks if check.startswith(DECLARED)}
    # These need a service that fails over: tests/integration/failover/test_failover_drills.py.
    needing |= {check for check in checks if CATALOGUE.places[check] == "failover/test_failover.py"}
    excused = {c for c in needing if seen[c] == {"not evaluated"}}
    wrong = {
        check: [(r["verdict"], r["reason"]) for r in outcome.of(check)]
        for check in checks
        if seen[check] != {"passed"} and check not in excused
    }
    assert not wrong, f"{wrong}\n{outcome.output[-4000:]}"


# Those of the network, of what serves, of databases and the escapes need pods that run, and are judged in tests/kind;
# the others need Velero, a fleet or kinds of their own, and are judged in tests/integration.
OTHERS = {
    "addresses",  # tests/integration/setups/test_address_ranges.py
    "health",  # tests/integration/state/test_unhealthy_objects.py
    "monitoring",  # tests/integration/failover/test_monitoring.py
    "load",  # tests/integration/state/test_load.py
    "rebuild",  # tests/integration/backups/test_rebuild.py
    "recovery",  # tests/integration/state/test_recovery.py
    "usage",  # tests/integration/state/test_usage.py
    "network",
    "references",  # tests/integration/state/test_references.py
    "serving",
    "network-components",
    "escapes",
    "tenant-crd",
    "tenant-operators",
    "velero",
    "federation",
    "snapshots",
    "storage",
    "storage-classes",
    "volumes",
}
OTHERS |= {
    "failover-drills",
    "stateful",
    "applications",
    "stored-dumps",
    "postgres-recovery",
    "velero-pods",
    "snapshot-trials",
    "federation-pods",
}
OTHERS |= {"probed-network"}
OTHERS |= {"whatif", "standby", "restarts", "changes", "upgrade"}  # tests/integration/whatif


HERE = {name: mutant for name, mutant in MUTANTS.items() if mutant.suite not in OTHERS}


@pytest.mark.parametrize("name", marked(HERE), ids=_known_by)
def test_the_mutant_fails_its_checks(name: str, rig: Any, outcomes: dict[str, Any]) -> None:
    """Each named check fails on the mutant, and the findings say why."""
    mutant = MUTANTS[name]
    outcome = _fetch(rig, outcomes, name)
    verdicts = {
        check: [(r["verdict"], r["reason"]) for r in outcome.of(check)] for check in mutant.checks
    }
    survived = {
        c: v for c, v in verdicts.items() if not any(verdict == "failed" for verdict, _ in v)
    }
    assert not survived, f"{mutant.title}: {survived}\n{outcome.output[-4000:]}"
    # Also those that break their own control plane.
    if mutant.suite == "availability" and mutant.no_fix:
        assert not all(
            finding.get("fix") for finding in fix_proof.failed(outcome.results, mutant.checks)
        )
    renamed = {f"v{rig.older}": "v${older}"} if "${older}" in mutant.model_dump_json() else {}
    detection.assert_detected(mutant, outcome.findings(), renamed)


def test_every_check_has_a_mutant() -> None:
    """A check without a mutant is a claim without proof."""
    proved = {check for mutant in mutants.built_in().values() for check in mutant.checks}
    assert set(CATALOGUE.checks) - proved == set()


def test_every_mutant_names_checks_that_exist() -> None:
    """A mutant of a check that nobody wrote proves nothing."""
    unknown = {
        name: set(m.checks) - set(CATALOGUE.checks) for name, m in mutants.built_in().items()
    }
    assert {name: ids for name, ids in unknown.items() if ids} == {}
