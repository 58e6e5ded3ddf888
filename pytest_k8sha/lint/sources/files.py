"""Reads the input to lint from files, folders and standard input."""

from __future__ import annotations

import io
import os
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO

from pytest_k8sha.core import limits, text_files
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.lint.engine import source
from pytest_k8sha.lint.for_systems.text_files import is_known_name
from pytest_k8sha.lint.sources import roots, unrendered
from pytest_k8sha.lint.sources.skipped import Skipped

STDIN = "stdin"
"""The name of standard input in findings."""
_VARIABLE_NAME = re.compile(
    r"^[ -]*[\w./]*(?:[nN]ame|namespace|app|instance): .*\$\{", re.MULTILINE
)
"""An object with such a name or label may be the one that another refers to."""
_NAMESPACE = re.compile(r"^  namespace: *[\"']?([\w-]+)", re.MULTILINE)
_PATCH_PATH = re.compile(r"(?:^|/)patches/|(?:^|[/_.-])patch(?:es)?(?:/|[_.-](?!.*/))[^/]*$")
"""The path of a file that is merged into another object, and may therefore be incomplete."""
_TEST_DATA = frozenset({"testdata", "fixtures", "e2e"})
"""Folders whose manifests are often wrong on purpose."""


@dataclass(frozen=True)
class Text:
    """One input. ``path`` is its name in findings. ``explicit`` means that the user named this file, not its folder.
    ``hidden`` means that it is in a hidden folder, or that its name starts with a dot.
    ``byte_order_mark`` is set only for a configuration file that is not YAML. ``namespace`` is for objects without
    one. A text with a ``rendering`` is in no file."""

    path: str
    text: str
    explicit: bool = True
    hidden: bool = False
    byte_order_mark: bool = False
    group: roots.Group | None = None
    namespace: str = ""
    rendering: roots.Rendering | None = None

    @property
    def may_be_patch(self) -> bool:
        """Whether its path suggests a patch of a kustomization that is not in the input."""
        return not self.group and bool(_PATCH_PATH.search(self.path))


@dataclass
class Texts:
    """The inputs that were read, unreadable or skipped. They are not ``complete`` if a package was not rendered."""

    texts: list[Text] = field(default_factory=list)
    problems: list[FileProblem] = field(default_factory=list)
    skipped: list[Skipped] = field(default_factory=list)
    complete: bool = True
    renderings: list[roots.Rendering] = field(default_factory=list)
    arguments: list[Path] = field(default_factory=list)
    """The files and folders that the user named."""


def read(paths: Iterable[Path], stdin: bytes | IO[bytes] = b"", *, test_data: bool = True) -> Texts:
    """Reads the files, and the ``*.yaml``, ``*.yml`` and ``*.json`` below the folders; ``-`` stands for ``stdin``.
    Renders the charts and kustomizations among them. Without ``test_data``, skips such folders below a path."""
    # The files may have changed since an earlier call.
    unrendered.real_path.cache_clear()
    unrendered.parsed.cache_clear()

    result = Texts()
    files = _expand(result, paths, stdin, test_data=test_data)
    explicit = {file for file, argument in files.items() if file == argument}

    sources = unrendered.find(files, explicit)
    plain = [file for file in files if file not in sources.files and file not in explicit]
    result.arguments = list(dict.fromkeys(files.values()))
    already_read: set[str] = set()
    for group in roots.groups(sources.roots, plain, result.arguments):
        already_read.update(str(path) for path in group.inputs)
        for rendering in group.renderings:
            _add_rendering(result, group, rendering)

    for file, argument in files.items():
        if file in sources.files:
            continue

        real_path = os.path.realpath(file)
        if real_path not in already_read:
            already_read.add(real_path)
            _add_file(result, file, argument)

    result.problems = list(dict.fromkeys(result.problems))
    result.skipped += sources.skipped
    return result


def _expand(
    result: Texts, paths: Iterable[Path], stdin: bytes | IO[bytes], *, test_data: bool
) -> dict[Path, Path]:
    """Returns each file with the argument that led to it. Standard input is added to ``result`` at once."""
    files: dict[Path, Path] = {}
    for path in dict.fromkeys(paths):
        if str(path) == "-":
            _read_stdin(result, io.BytesIO(stdin) if isinstance(stdin, bytes) else stdin)
            continue

        for file in _list(result, path, test_data=test_data):
            # A file that the user names is explicit, even if its folder came first.
            if file == path or file not in files:
                files[file] = path
    return files


def _add_file(result: Texts, file: Path, argument: Path) -> None:
    hidden = any(part.startswith(".") for part in file.relative_to(argument).parts)
    try:
        text = source.read(file)
    except FileProblems as error:
        result.problems += error.problems
        return

    # Decoding drops a byte order mark, so the text of such a file has another size than the file.
    is_configuration = is_known_name(file.name) and file.is_file()
    marked = is_configuration and file.stat().st_size != len(text.encode())
    result.texts.append(
        Text(str(file), text, explicit=file == argument, hidden=hidden, byte_order_mark=marked)
    )


def _add_rendering(result: Texts, group: roots.Group, rendering: roots.Rendering) -> None:
    """Adds the rendered text of a package. If it has none, adds those of its files that are deployed as they are."""
    package = rendering.package
    namespace = rendering.release.namespace
    result.problems += package.problems
    result.renderings.append(rendering)
    if rendering.output and not rendering.obstacle:
        text = rendering.text
        name = f"{package.file} (rendering {len(result.texts) + 1})"
        group.complete &= not _VARIABLE_NAME.search(text)
        if package.file.name == unrendered.CHART and re.search(r"namespace: \W?default\b", text):
            namespace = namespace or "default"
        result.texts.append(Text(name, text, group=group, namespace=namespace, rendering=rendering))
        return

    unchanged = package.unchanged if rendering.release.variables is None else {}
    if rendering.obstacle:
        result.complete = False
        group.complete &= not unchanged
        result.skipped.append(unrendered.not_checked(package, rendering.obstacle))

    for file in package.manifests:
        try:
            text = source.read(file)
        except FileProblems as error:
            result.problems += error.problems
            continue

        # The namespace that the kustomization gives the file; None if it may change the file in another way.
        target = unchanged.get(file)
        is_unchanged = target == "" or (target and {*_NAMESPACE.findall(text)} <= {target})
        if not rendering.obstacle or is_unchanged:
            result.texts.append(
                Text(str(file), text, explicit=False, group=group, namespace=target or namespace)
            )
        else:
            result.problems += unrendered.syntax_errors(file, text)


def _list(result: Texts, argument: Path, *, test_data: bool) -> list[Path]:
    """Returns a file, or the files to lint below a folder, and adds what it leaves out to ``result``."""
    listing = source.listing(argument, also=is_known_name)
    result.problems += listing.problems
    for path, reason in listing.skipped.items():
        is_folder = os.path.isdir(path)  # noqa: PTH112 - never raises
        result.skipped.append(
            Skipped("folder" if is_folder else "file", str(path), reason, str(path))
        )

    if test_data:
        return listing.files

    files = []
    left_out = set()
    for file in listing.files:
        test_folder = _test_data_folder(file.relative_to(argument))
        if test_folder:
            left_out.add(argument / test_folder)
        else:
            files.append(file)

    for path in sorted(left_out):
        result.skipped.append(
            Skipped("folder", str(path), "test data; name it to lint it", str(path))
        )
    return files


def _test_data_folder(file: Path) -> Path | None:
    """Returns the outermost folder with test data that a relative path leads through."""
    for parent in reversed(file.parents):
        if parent.name in _TEST_DATA:
            return parent
    return None


def _read_stdin(result: Texts, stream: IO[bytes]) -> None:
    problem = FileProblem(
        STDIN, 0, "", "is empty: check whether the command before the pipe failed"
    )
    text = ""
    try:
        text = text_files.decode(limits.read_stream(stream, STDIN, limits.FILE_SIZE), STDIN)
    except FileProblems as error:
        problem = error.problems[0]
    except MemoryError:
        problem = FileProblem(STDIN, 0, "", limits.OUT_OF_MEMORY)

    if text and not text.isspace():
        result.texts.append(Text(STDIN, text))
    else:
        result.problems.append(problem)
