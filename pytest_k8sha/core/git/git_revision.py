"""Copies a revision of a Git repository to a temporary folder. Neither the work tree nor the index changes."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import chdir, contextmanager
from pathlib import Path

from pytest_k8sha.core import commands, temporary
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.runtime import processes

SUBMODULE_MODE = "160000"


@contextmanager
def checked_out(revision: str, paths: Sequence[Path]) -> Iterator[list[Path]]:
    """Changes to the copy of the working directory, and yields the paths that exist there, with the earlier names of
    renamed files. The copy has the whole tree, since a kustomization may refer to any folder. Raises `UsageError`."""
    real = [Path(os.path.realpath(path)) for path in paths]
    root = _repository_root(real)
    tree = _tree_of(revision, root)
    if not tree:
        yield []
        return

    real = _with_earlier_names(real, root, tree)
    relative = [Path(os.path.relpath(path)) for path in real]
    with temporary.folder() as scratch:
        # The copy keeps the absolute path below the temporary folder, so that relative paths stay the same.
        copy = Path(scratch, "tree", *root.parts[1:])
        cwd = Path(scratch, "tree", *Path.cwd().parts[1:])
        _check_out(tree, root, copy, index=Path(scratch, "index"))
        _copy_chart_archives(root, copy)

        # The path of a release starts at the root that it marks.
        (copy / ".git").mkdir(parents=True, exist_ok=True)
        cwd.mkdir(parents=True, exist_ok=True)
        with chdir(cwd):
            yield [path for path in relative if path.exists()]


def _repository_root(paths: list[Path]) -> Path:
    """Returns the top folder of the repository. Raises `UsageError` unless all paths are in one."""
    folder = paths[0]
    while not folder.is_dir():
        folder = folder.parent

    top = git(folder, "git rev-parse --show-toplevel", check=False)
    root = Path(top.stdout.removesuffix("\n"))
    if top.code or not all(path.is_relative_to(root) for path in paths):
        raise UsageError(
            "--since needs paths in a Git repository",
            value=top.stderr.strip() or None,
            remedy="pass files or folders of one repository, or use --baseline",
        )
    return root


def _tree_of(revision: str, root: Path) -> str:
    """Returns the id of a revision's tree. Empty for HEAD in a repository without a commit."""
    parsed = git(root, "git rev-parse --verify --quiet {}", f"{revision}^{{tree}}", check=False)
    tree = parsed.stdout.strip()
    if not tree and revision != "HEAD":
        remedy = "name a commit, branch or tag; in a shallow clone, fetch it first (actions/checkout: fetch-depth: 0)"
        raise UsageError(
            "--since names a revision that the repository does not have",
            value=revision,
            remedy=remedy,
        )
    return tree


def _with_earlier_names(paths: list[Path], root: Path, tree: str) -> list[Path]:
    """Returns the paths, and the earlier name of each manifest that was moved into them."""
    result = list(paths)

    def is_included(name: str) -> bool:
        return any((root / name).is_relative_to(path) for path in result)

    diff = git(root, "git diff-index -z --name-status --find-renames --diff-filter=R {}", tree)
    fields = diff.stdout.split("\0")  # the status, the old name and the new name of each file
    for old, new in zip(fields[1::3], fields[2::3], strict=True):
        is_manifest = new.endswith((".yaml", ".yml", ".json"))
        if is_manifest and is_included(new) and not is_included(old):
            result.append(root / old)
    return result


def _check_out(tree: str, root: Path, copy: Path, *, index: Path) -> None:
    """Writes the files of a tree to ``copy``. It uses a separate index file, so the user's does not change."""
    env = _environment(index)
    git(
        root,
        "git -c core.sparseCheckout=false -c core.splitIndex=false read-tree {}",
        tree,
        env=env,
    )
    git(root, "git checkout-index --all --prefix={}", f"{copy}/", env=env)
    _write_submodules(git(root, "git ls-tree -z -r {}", tree).stdout, root, copy)


def write_entries(entries: str, root: Path, copy: Path) -> None:
    """Like `_check_out`, for only the files that ``git ls-tree -z`` has listed."""
    with temporary.folder() as scratch:
        env = _environment(scratch / "index")
        git(
            root,
            "git -c core.sparseCheckout=false -c core.splitIndex=false update-index -z --index-info",
            env=env,
            stdin=entries.encode(),
        )
        git(
            root,
            "git -c core.sparseCheckout=false checkout-index --all --force --prefix={}",
            f"{copy}/",
            env=env,
        )
    _write_submodules(entries, root, copy)


def _write_submodules(entries: str, root: Path, copy: Path) -> None:
    """Writes each submodule among the entries at its recorded commit. It stays empty if the clone lacks that."""
    for entry in entries.split("\0"):
        if not entry.startswith(SUBMODULE_MODE):
            continue

        description, _, name = entry.partition("\t")
        _, _, commit = description.split()
        if not (root / name / ".git").exists():
            continue

        listing = git(root / name, "git ls-tree -z -r {}", commit, check=False)
        if listing.stdout:
            write_entries(listing.stdout, root / name, copy / name)


def _environment(index: Path) -> dict[str, str]:
    return {**os.environ, "GIT_INDEX_FILE": str(index), "GIT_LFS_SKIP_SMUDGE": "1"}


def _copy_chart_archives(root: Path, copy: Path) -> None:
    """Copies the untracked archives that `helm dependency build` downloaded. A chart is not rendered without them."""
    listed = git(root, "git ls-files -z --others {}", "*charts/*.tgz")
    for archive in listed.stdout.split("\0"):
        if not archive:
            continue

        target = copy / archive
        chart = target.parent.with_name("Chart.yaml")
        if chart.is_file() and not os.path.lexists(target):
            target.parent.mkdir(exist_ok=True)
            shutil.copyfile(root / archive, target)


def git(
    folder: Path,
    template: str,
    *values: object,
    env: dict[str, str] | None = None,
    stdin: bytes | None = None,
    check: bool = True,
) -> processes.Completed:
    """Runs a command of Git in a folder. See `commands.argv` for the template."""
    return processes.run(
        commands.argv(template, *values), cwd=folder, env=env, stdin=stdin, check=check, timeout=600
    )
