"""Copies a revision of a Git repository to a temporary folder. Neither the work tree nor the index changes."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import chdir, contextmanager
from pathlib import Path

from pytest_k8sha.core import commands, processes, temporary
from pytest_k8sha.core.errors import UsageError


@contextmanager
def checked_out(revision: str, paths: Sequence[Path]) -> Iterator[list[Path]]:
    """Changes to the copy of the working directory, and yields the paths that exist there, with the earlier names of
    renamed files. The copy has the whole tree, since a kustomization may refer to any folder. Raises `UsageError`."""
    real = [Path(os.path.realpath(path)) for path in paths]
    top = _git(
        next(filter(Path.is_dir, (real[0], *real[0].parents))),
        "git rev-parse --show-toplevel",
        check=False,
    )
    root = Path(top.stdout.removesuffix("\n"))
    if top.code or not all(path.is_relative_to(root) for path in real):
        remedy = "pass files or folders of one repository, or use --baseline"
        raise UsageError(
            "--since needs paths in a Git repository",
            value=top.stderr.strip() or None,
            remedy=remedy,
        )

    tree = _git(
        root, "git rev-parse --verify --quiet {}", f"{revision}^{{tree}}", check=False
    ).stdout.strip()
    if not tree and revision == "HEAD":  # there is no commit yet
        yield []
        return

    if not tree:
        remedy = "name a commit, branch or tag; in a shallow clone, fetch it first (actions/checkout: fetch-depth: 0)"
        raise UsageError(
            "--since names a revision that the repository does not have",
            value=revision,
            remedy=remedy,
        )

    renames = _git(
        root, "git diff-index -z --name-status --find-renames --diff-filter=R {}", tree
    ).stdout.split("\0")
    for old, new in zip(renames[1::3], renames[2::3], strict=True):
        if any((root / new).is_relative_to(path) for path in real) and new.endswith(
            (".yaml", ".yml", ".json")
        ):
            real += [] if any((root / old).is_relative_to(path) for path in real) else [root / old]

    with temporary.folder() as scratch:
        # The copy keeps the absolute path below the temporary folder, so that relative paths stay the same.
        copy, cwd = (Path(scratch, "tree", *folder.parts[1:]) for folder in (root, Path.cwd()))
        env = {**os.environ, "GIT_INDEX_FILE": f"{scratch}/index", "GIT_LFS_SKIP_SMUDGE": "1"}
        _git(
            root,
            "git -c core.sparseCheckout=false -c core.splitIndex=false read-tree {}",
            tree,
            env=env,
        )
        _git(root, "git checkout-index --all --prefix={}", f"{copy}/", env=env)
        # `helm dependency build` downloads these, and a chart is not rendered without them.
        for archive in filter(
            None, _git(root, "git ls-files -z --others {}", "*charts/*.tgz").stdout.split("\0")
        ):
            if (copy / archive).parent.with_name("Chart.yaml").is_file() and not os.path.lexists(
                copy / archive
            ):
                (copy / archive).parent.mkdir(exist_ok=True)
                shutil.copyfile(root / archive, copy / archive)

        relative = [Path(os.path.relpath(path)) for path in real]
        # The path of a release starts at the root that it marks.
        (copy / ".git").mkdir(parents=True, exist_ok=True)
        cwd.mkdir(parents=True, exist_ok=True)
        with chdir(cwd):
            yield [path for path in relative if path.exists()]


def _git(
    folder: Path,
    template: str,
    *values: object,
    env: dict[str, str] | None = None,
    check: bool = True,
) -> processes.Completed:
    return processes.run(
        commands.argv(template, *values), cwd=folder, env=env, check=check, timeout=600
    )
