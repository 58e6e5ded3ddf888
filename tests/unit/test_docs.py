"""The manual agrees with the code, its links work, and the site builds."""

from __future__ import annotations

import re
import sys
from pathlib import Path

import pytest

from pytest_k8sha.core.runtime import processes
from tests.unit.compat import record

ROOT = Path(__file__).parents[2]
PAGES = [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")]


def test_made_pages_are_fresh() -> None:
    """The generated pages and tables are up to date. A new process generates them, because click keeps the help
    option that a command had when another test first invoked it."""
    done = processes.run(
        [sys.executable, ROOT / "ci" / "docs", "--check", "--no-site"], timeout=300, check=False
    )
    assert done.code == 0, done.stderr


@pytest.mark.slow
def test_the_site_builds_and_loads_nothing_from_other_hosts(tmp_path: Path) -> None:
    """A broken link or anchor, or a page that is not in the navigation, fails the build. `tests/boundary` fails the
    test if the build connects to another host."""
    pytest.importorskip(
        "material", reason="MkDocs Material is not installed: install the dev extra"
    )
    command = [sys.executable, "-m", "mkdocs", "build", "--strict", "--site-dir", tmp_path]
    done = processes.run(command, timeout=300, cwd=ROOT, check=False)
    assert done.code == 0, done.stderr
    assert (tmp_path / "search" / "search_index.json").exists()
    # The theme's script fetches the statistics of a repository, and the program that draws Mermaid diagrams.
    remote = re.compile(
        r'<(?!a )\w+ [^>]*(?:src|href)="(?:https?:)?//[^"]*|data-md-component="source"|class="mermaid"'
    )
    assert {
        page.name: match[0]
        for page in tmp_path.rglob("*.html")
        if (match := remote.search(page.read_text()))
    } == {}


def anchors(page: Path) -> set[str]:
    """The anchors that GitHub gives to the headings of a page."""
    headings = re.findall(r"^#+ (.+)$", page.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def test_links_between_pages_lead_somewhere() -> None:
    """Every relative link and picture in the README and in docs/ exists, and so does the heading that it names."""
    broken = []
    for page in PAGES:
        for path, anchor in re.findall(r"\]\(([^)#]*)(?:#([^)]*))?\)", page.read_text()):
            target = page.parent / path if path else page
            if "://" in path or (target.exists() and (not anchor or anchor in anchors(target))):
                continue
            broken.append(f"{page.relative_to(ROOT)}: {path}#{anchor}")
    assert not broken, "\n".join(broken)


def test_every_experiment_is_described() -> None:
    """docs/availability.md has two rows for each experiment: its fault, written by hand, and its generated defaults."""
    page = (ROOT / "docs" / "availability.md").read_text()
    section = page.partition("## Experiments and their objectives")[2].partition("\n## ")[0]
    described, _, generated = section.partition("<!--")
    names = re.compile(r"^\| `([\w-]+)` \|", re.MULTILINE)
    assert sorted(names.findall(described)) == sorted(names.findall(generated)) != []


def test_the_api_reference_lists_what_examples_import() -> None:
    """Every name that the manual or an example imports is public."""
    examples = [path for path in (ROOT / "examples").rglob("*") if path.suffix in {".py", ".md"}]
    offered = set(record.imported(ROOT / "docs" / "api.md"))
    shown = {
        name: str(path.relative_to(ROOT))
        for path in [*PAGES, *examples]
        for name in record.imported(path)
    }
    assert {name: path for name, path in shown.items() if name not in offered} == {}
