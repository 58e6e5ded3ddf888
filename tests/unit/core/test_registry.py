"""The registry loads a third-party system, and reports a broken one with a remedy."""

from __future__ import annotations

import importlib.metadata
import json
import re
import sys
from importlib.metadata import EntryPoint
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha import extension
from pytest_k8sha.clusters.capabilities import Capabilities, lacks_system
from pytest_k8sha.clusters.cleanup.undo import UNDO_HANDLERS
from pytest_k8sha.clusters.cleanup.undo_names import COMMAND, MESH
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core import registry
from pytest_k8sha.core.catalogue.declaration import Catalogue, spec_of
from pytest_k8sha.core.catalogue.system_checks import (
    CHECKS,
    SYSTEM_ABSENT,
    api_groups,
    built_in_ids,
    third_party_checks,
)
from pytest_k8sha.core.errors import EnvironmentFailure, UsageError
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.experiments.undo_handlers import WAYS
from pytest_k8sha.models.tenants.tenancy_models.registry import Models
from pytest_k8sha.models.workloads.namespaces import ADD_ON_NAMESPACES, MANAGED_NAMESPACES
from pytest_k8sha.nightly.baseline import ClusterBaseline, changes
from pytest_k8sha.plugin.fixture_support import inline_checks
from pytest_k8sha.results.formats.json_export import as_json
from pytest_k8sha.results.html import run_page
from pytest_k8sha.results.merge import merge
from pytest_k8sha.results.terminal.overview import Overview
from pytest_k8sha.runs.selection import select
from tests.unit.results.test_model import record_of, result

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    Install = Callable[..., None]

BUILT_IN = EntryPoint("built-in", "pytest_k8sha.systems:SYSTEMS", registry.ENTRY_POINT)
WIDGETS = EntryPoint("widgets", "k8sha_widgets:SYSTEM", registry.ENTRY_POINT)
TYPES = {
    "checks": "Check",
    "providers": "Provider",
    "tenancy_models": "TenancyModel",
    "undo_handlers": "UndoHandler",
}
"""The type of the items in each module that `install` declares."""


def checks(*ids: str) -> str:
    return f"""
from pytest_k8sha.core.catalogue.declaration import check
def new(check_id):
    @check(check_id, "Widgets are ready", severity="high", impact="observe")
    def ready(cluster, judge, limit=3): ...
    return ready
CHECKS = [new(check_id) for check_id in {ids!r}]
"""


def clear_caches() -> None:
    registry._entry_points.cache_clear()
    registry.systems.cache_clear()
    registry._load.cache_clear()


@pytest.fixture
def install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Install]:
    """Installs the system Widgets with the given modules."""

    def write(points: tuple[EntryPoint, ...] = (BUILT_IN, WIDGETS), **modules: str) -> None:
        (tmp_path / "k8sha_widgets").mkdir()
        entries = [
            f"Lazy({TYPES[name]!r}, '.{name}:{name.upper()}')" for name in modules if name in TYPES
        ]
        for name, text in {"__init__": declaring(*entries), **modules}.items():
            (tmp_path / "k8sha_widgets" / f"{name}.py").write_text(text)
        monkeypatch.syspath_prepend(tmp_path)
        monkeypatch.setattr(importlib.metadata, "entry_points", lambda **_: points)
        clear_caches()

    yield write
    clear_caches()
    for name in [name for name in sys.modules if name.startswith("k8sha_widgets")]:
        del sys.modules[name]


@pytest.mark.parametrize("text", ["import k8sha_missing", "", "SYSTEM = 'Widgets'", "SYSTEM = 3"])
def test_a_broken_entry_point_is_reported(install: Install, text: str) -> None:
    install(__init__=text)
    with pytest.raises(
        EnvironmentFailure, match=r"(?s)entry point widgets .* does not load a System.*uninstall"
    ):
        registry.systems()


@pytest.mark.parametrize("text", ["import k8sha_missing", "", "def ("])
def test_a_broken_module_is_reported(install: Install, text: str) -> None:
    install(checks=text)
    with pytest.raises(EnvironmentFailure, match="cannot load CHECKS of the system Widgets"):
        third_party_checks()


def test_missing_built_in_systems_are_reported(install: Install) -> None:
    install((WIDGETS,))
    with pytest.raises(EnvironmentFailure, match="the built-in systems are missing"):
        registry.systems()


def test_a_third_party_check_is_found_like_a_built_in_one(install: Install) -> None:
    install(checks=checks("AVL-WID-001", "AVL-WID-002", "RST-WID-001"))
    index = bundled("suites", "availability", "test_systems.py")
    assert list(Catalogue.of([index]).checks) == ["AVL-WID-001", "AVL-WID-002"]
    assert select(["restore", "RST-WID-001"]).paths == [
        f"{bundled('suites', 'restore', 'test_systems.py')}::test_rst_wid_001"
    ]
    inline = inline_checks.find("AVL-WID-002")
    assert (inline.spec.id, "inventory" in inline.fixtures) == ("AVL-WID-002", True)
    with pytest.raises(UsageError, match=r"similar: .*AVL-WID"):
        inline_checks.find("AVL-WID-003")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (checks("WID-GET-001"), "does not start with the prefix of a suite"),
        (
            checks("AVL-WID-001", "AVL-WID-001"),
            "one of the system Widgets and one of the system Widgets",
        ),
        (checks("TEN-QUO-001"), "one of pytest-k8sha and one of the system Widgets"),
        ("CHECKS = 3", "an item that is not a check"),
        ("CHECKS = [len]", "an item that is not a check"),
    ],
    ids=["prefix", "duplicate", "built-in id", "a number", "not a check"],
)
def test_an_invalid_check_is_reported(install: Install, text: str, message: str) -> None:
    install(checks=text)
    with pytest.raises(UsageError, match=message):
        third_party_checks()


def test_the_index_files_include_the_checks_of_built_in_systems() -> None:
    specs = [
        spec_of(function)
        for system, function in CHECKS.items()
        if system.package.startswith(registry.BUILT_IN)
    ]
    assert {spec.id if spec else None for spec in specs} <= built_in_ids()


@pytest.mark.parametrize(
    ("capabilities", "absent"),
    [
        (Capabilities(known={"api:apps": "served"}), True),
        (Capabilities(unread={"api:metrics.k8s.io": "503"}), True),
        (Capabilities(known={"api:example.com": "served"}), False),
        (Capabilities(unread={"api:example.com": "503"}), False),
        (Capabilities(unread={"api": "503"}), False),
        (Capabilities(forbidden={"api": "403"}), False),
    ],
)
def test_a_system_is_absent_only_if_discovery_says_so(
    capabilities: Capabilities, *, absent: bool
) -> None:
    assert lacks_system(capabilities, {"example.com"}) is absent
    assert not lacks_system(capabilities, set())


@pytest.mark.parametrize(
    ("check_id", "groups"),
    [("AVL-STO-002", {"longhorn.io"}), ("RST-VEL-001", {"velero.io"}), ("AVL-STS-003", set())],
)
def test_the_api_groups_of_a_check(check_id: str, groups: set[str]) -> None:
    assert api_groups(inline_checks.find(check_id).spec) == groups


@pytest.mark.parametrize(
    ("fields", "evaluated_on", "listed"),
    [
        ({"cause": SYSTEM_ABSENT, "selected": False}, "east", False),
        ({"cause": SYSTEM_ABSENT, "selected": True}, "east", True),
        ({"cause": SYSTEM_ABSENT, "selected": False}, "west", True),
        ({"cause": ["unknown"]}, "east", True),
        ({}, "east", True),
    ],
    ids=["absent", "selected by id", "nothing else evaluated", "another cause", "old record"],
)
def test_reports_omit_an_absent_system(
    fields: dict[str, Any], evaluated_on: str, *, listed: bool
) -> None:
    absent = result("not evaluated", "AVL-WID-001", reason="needs widgets", **fields)
    model = merge([record_of(absent, result("passed", cluster=evaluated_on))])
    outputs = [
        "\n".join(Overview(model).details()),
        run_page.render(model),
        json.dumps(as_json(model)),
    ]
    assert ["needs widgets" in output for output in outputs] == [listed] * 3
    assert (model.totals.not_evaluated, len(model.absent)) == (listed, not listed)


def test_the_nightly_baseline_resolves_the_findings_of_a_removed_system() -> None:
    finding = {"subject": "Widget a/b", "verdict": "failed", "seen": "broken"}
    failed = merge(
        [record_of(result("passed"), result("failed", "AVL-WID-001", findings=[finding]))]
    )
    removed = merge(
        [record_of(result("passed"), result("not evaluated", "AVL-WID-001", cause=SYSTEM_ABSENT))]
    )
    outcome = changes(removed, changes(failed, ClusterBaseline(), "1").baseline, "2")
    assert ([entry.finding.check for entry in outcome.resolved], outcome.baseline.findings) == (
        ["AVL-WID-001"],
        [],
    )


def test_the_extension_api_offers_its_own_classes_and_each_name_resolves() -> None:
    source = Path(extension.__file__).read_text()
    defined = re.findall(r"^class (\w+)", source, re.MULTILINE)
    defined += re.findall(r"^from \S+ import (\w+) as \1$", source, re.MULTILINE)
    assert set(defined) < set(extension.__all__)
    assert all(getattr(extension, name) for name in extension.__all__)


PROVIDER = """
from pytest_k8sha.extension import Provider
class Widget(Provider):
    name, options = "widget", dict
PROVIDERS = [Widget()]
"""

MODEL = """
from pytest_k8sha.extension import NamespaceModel
class Widget(NamespaceModel):
    name = "widget"
TENANCY_MODELS = [Widget()]
"""


def test_a_system_adds_providers_and_tenancy_models(install: Install) -> None:
    install(providers=PROVIDER, tenancy_models=MODEL)
    assert {"local", "widget"} <= set(Registry().names)
    assert {"namespace", "widget"} <= set(Models().names)


def test_an_item_that_a_hook_also_returns_is_added_once(install: Install) -> None:
    install(providers=PROVIDER)
    assert "widget" in Registry([Registry().get("widget")]).names


def handlers(name: str) -> str:
    return f"from pytest_k8sha.clusters.cleanup.undo import UndoHandler\nUNDO_HANDLERS = [UndoHandler({name!r}, max)]"


def test_a_system_adds_undo_handlers(install: Install) -> None:
    install(undo_handlers=handlers("widget"))
    handler: Any = WAYS["widget"]
    assert handler is max
    assert {COMMAND, MESH, "widget"} <= set(WAYS)
    assert WAYS.get("unknown") is None


@pytest.mark.parametrize("name", [COMMAND, MESH])
def test_a_duplicate_undo_handler_is_reported(install: Install, name: str) -> None:
    install(undo_handlers=handlers(name))
    with pytest.raises(UsageError, match="two undo handlers have the same name"):
        dict(WAYS)


def test_a_broken_system_does_not_block_the_core_undo_handlers(install: Install) -> None:
    install(undo_handlers="import k8sha_missing")
    assert WAYS.get(COMMAND)


def declaring(*entries: str) -> str:
    """Returns an ``__init__.py`` whose system provides the entries."""
    return (
        "from pytest_k8sha.extension import AddOn, Lazy, System, UndoHandler\n"
        f"SYSTEM = System('Widgets', __name__, provides=[{', '.join(entries)}])"
    )


LAZY_HANDLERS = "Lazy('UndoHandler', '.faults:UNDO_HANDLERS')"


@pytest.mark.parametrize(
    "entry",
    [
        LAZY_HANDLERS,
        "Lazy(UndoHandler, 'k8sha_widgets.faults:UNDO_HANDLERS')",
        "UndoHandler('widget', max)",
    ],
)
def test_the_type_selects_the_point(install: Install, entry: str) -> None:
    install(__init__=declaring(entry), faults=handlers("widget"))
    assert "widget" in WAYS


def test_a_lazy_module_is_imported_only_for_its_own_point(install: Install) -> None:
    add_on = "AddOn(namespaces=['widgets'], managed_namespaces=Lazy.part('.facts:NAMES'))"
    install(
        __init__=declaring(add_on, LAZY_HANDLERS),
        faults=handlers("widget"),
        facts="NAMES = ['widgets-*']",
    )
    assert "widgets" in ADD_ON_NAMESPACES
    assert {"k8sha_widgets.faults", "k8sha_widgets.facts"}.isdisjoint(sys.modules)
    assert "widgets-*" in MANAGED_NAMESPACES


@pytest.mark.parametrize(
    "entry", ["Lazy('UndoHandlers', '.faults:X')", "Lazy(int, '.faults:X')", "3", "AddOn(name=[])"]
)
def test_an_unknown_type_or_field_is_an_error(install: Install, entry: str) -> None:
    install(__init__=declaring(entry))
    with pytest.raises(EnvironmentFailure, match="does not load a System"):
        registry.systems()


@pytest.mark.parametrize(
    ("modules", "message"),
    [
        ({}, "cannot load UNDO_HANDLERS"),
        ({"faults": ""}, "cannot load UNDO_HANDLERS"),
        ({"faults": "UNDO_HANDLERS = ['widget']"}, "wrong type"),
    ],
    ids=["no module", "no name", "wrong type"],
)
def test_a_mistake_in_a_declaration_is_an_error(
    install: Install, modules: dict[str, str], message: str
) -> None:
    install(__init__=declaring(LAZY_HANDLERS), **modules)
    with pytest.raises(EnvironmentFailure, match=message):
        UNDO_HANDLERS.items()


def test_a_module_whose_items_are_not_declared_is_an_error(install: Install) -> None:
    install(__init__=declaring("AddOn()"), undo_handlers=handlers("widget"))
    with pytest.raises(EnvironmentFailure, match="does not declare"):
        UNDO_HANDLERS.items()


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        ("AddOn(namespaces=[3])", "wrong type"),
        ("Lazy('AddOn', '.add_on_namespaces:ADD_ON_NAMESPACES')", "wrong type"),
    ],
)
def test_a_mistake_in_a_field_is_an_error(install: Install, entry: str, message: str) -> None:
    install(__init__=declaring(entry), add_on_namespaces="ADD_ON_NAMESPACES = ['widgets']")
    with pytest.raises(EnvironmentFailure, match=message):
        ADD_ON_NAMESPACES.items()


def test_an_item_must_have_the_members_of_its_protocol(install: Install) -> None:
    install(
        __init__=declaring("Lazy('Provider', '.clusters:PROVIDER')"), clusters="PROVIDER = object()"
    )
    with pytest.raises(EnvironmentFailure, match="wrong type"):
        Registry()


def test_a_bundled_system_keeps_its_items_if_its_package_was_unloaded(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """pytester removes the modules that a run has imported from ``sys.modules``, but the systems stay cached."""
    system = registry.System("AKS", "pytest_k8sha.systems.aks")
    monkeypatch.delitem(sys.modules, system.package, raising=False)

    assert registry.ExtensionPoint[Any]("AddOn.object_managers").provided_by(system)
