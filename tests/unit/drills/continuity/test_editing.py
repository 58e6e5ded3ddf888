"""What a command writes into a team's file changes the lines that it is about, and no other."""

from __future__ import annotations

import json
from difflib import unified_diff
from pathlib import Path
from textwrap import indent

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.drills.continuity.editing import edited
from pytest_k8sha.models.impact_analysis import documents
from pytest_k8sha.models.impact_analysis.documents import Document

PLAIN = """\
# 改进措施
improvements:   # of all teams

  - id:  "IMP-1"     # the first
    title: '增加连接池'
    status: planned
    \x20
  # The next one is from a drill.
  - {id: IMP-2, title: b, status: planned}

# Counted each month
metrics:
  total_improvements: 7  # counted by hand
  completion_rate: "80%"
  by_category:
    # none yet
    network: 3
"""


WRAPPED = "kind: ConfigMap  # ours\ndata:\n  a.txt: x\n  b.yaml: |\n{}  c.txt: |\n    # z\n"

FORMS = {
    "plain": (PLAIN, ""),
    "one of several documents": (f"a: 1\n---\n{PLAIN}---\nb: 2\n", ""),
    "ConfigMap": (WRAPPED.format(indent(PLAIN, "    ")), "    "),
}
"""The same file as teams keep it, and how far it is indented."""


def write(path: Path, text: str) -> Document:
    """The document with the improvements."""
    path.write_bytes(text.encode())
    return next(document for document in documents.read(path) if "improvements" in document.data)


def changes(before: str, after: str) -> list[str]:
    """The lines that were removed and added."""
    lines = unified_diff(before.splitlines(), after.splitlines(), lineterm="", n=0)
    return [line for line in lines if not line.startswith(("---", "+++", "@@"))]


@pytest.mark.parametrize("ends", ["\n", "\r\n", "\r"], ids=["unix", "windows", "old mac"])
@pytest.mark.parametrize("form", FORMS)
def test_only_the_changed_lines_differ(form: str, ends: str, tmp_path: Path) -> None:
    """Comments, blank lines, quotes, line ends and the mode of the file stay. A new entry stands right behind the last
    one, before the comment of what follows."""
    (text, margin), path = FORMS[form], tmp_path / "file.yaml"
    before = text.replace("\n", ends)
    document = write(path, before)
    path.chmod(0o640)
    with edited(document) as data:
        data["improvements"][0]["status"] = "completed"
        data["improvements"].append({"id": "IMP-3", "title": "网络"})
    after = path.read_bytes().decode()
    assert changes(before, after) == [
        f"-{margin}    status: planned",
        f"+{margin}    status: completed",
        f"+{margin}  - id: IMP-3",
        f"+{margin}    title: 网络",
    ]
    assert after.replace(ends, "").isprintable()
    assert f"title: 网络{ends}{ends}{margin}# Counted" in after
    assert path.stat().st_mode & 0o777 == 0o640


def test_the_comment_of_what_follows_outlives_an_entry(tmp_path: Path) -> None:
    """It is not removed with the last entry before it."""
    path = tmp_path / "file.yaml"
    with edited(write(path, PLAIN)) as data:
        del data["improvements"][1]
    assert changes(PLAIN, path.read_text()) == ["-  - {id: IMP-2, title: b, status: planned}"]


def test_a_line_in_an_unusual_form_is_changed_alone(tmp_path: Path) -> None:
    """Its blanks become usual ones; quotes and comment stay."""
    path = tmp_path / "file.yaml"
    with edited(write(path, PLAIN)) as data:
        data["improvements"][0]["id"] = "IMP-9"
    assert changes(PLAIN, path.read_text()) == [
        '-  - id:  "IMP-1"     # the first',
        '+  - id: "IMP-9"      # the first',
    ]


def test_a_quoted_text_becomes_a_block(tmp_path: Path) -> None:
    """`kubectl get -o yaml` quotes a text with blanks at the end of a line, all in one line of the file."""
    quoted = json.dumps(PLAIN, ensure_ascii=False)
    path = tmp_path / "file.yaml"
    with edited(
        write(path, f"kind: ConfigMap\ndata:\n  b.yaml: {quoted}  # ours\nmetadata: {{name: a}}\n")
    ) as data:
        data["improvements"][0]["status"] = "completed"
    block = indent(
        PLAIN.replace("status: planned\n", "status: completed\n", 1),
        "    ",
        lambda line: line != "\n",
    )
    assert (
        path.read_text()
        == f"kind: ConfigMap\ndata:\n  b.yaml: |  # ours\n{block}metadata: {{name: a}}\n"
    )


def empty(document: Document, meanwhile: str) -> None:
    """Removes the improvements, while another program writes the file."""
    with edited(document) as data:
        data["improvements"] = None
        document.path.write_text(meanwhile)


def test_a_file_that_cannot_take_the_change_is_left_alone(tmp_path: Path) -> None:
    """Where it has changed meanwhile, and where a ConfigMap stands between braces, which hold no block."""
    path, braces = tmp_path / "file.yaml", '{"data": {"a.yaml": "improvements: []"}}'
    for before, after, message in (
        (PLAIN, f"{PLAIN}# more\n", "has changed since"),
        (braces, braces, "as a block"),
    ):
        document = write(path, before)
        with pytest.raises(UsageError, match=message):
            empty(document, after)
        assert path.read_text() == after
