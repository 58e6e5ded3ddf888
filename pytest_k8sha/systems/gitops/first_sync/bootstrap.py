"""Searches the scripts, Terraform files and helmfiles of a repository for what they install before the first sync."""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.lint.engine import source
from pytest_k8sha.lint.sources.unrendered import real_path, text_of
from pytest_k8sha.systems.gitops.first_sync import packages
from pytest_k8sha.systems.gitops.first_sync.model import CRD, HELM_RELEASE, RemotePackage

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.systems.gitops.first_sync.graph import Need

_SCRIPT = re.compile(r"(?i).*\.(sh|bash|ps1|mk|just)|makefile|\.?justfile|taskfile.*")
_DECLARATION = re.compile(r".*\.(tf|tofu|hcl|gotmpl|j2|tpl)")
_BOOTSTRAP_PATH = re.compile(r"(?i)bootstrap|helmfile|terraform|ansible|\btalos\b|\.(tf|tofu|hcl)$")
_INSTALLS = re.compile(r"\b(kubectl|oc|helm)\b.*\b(apply|create|install)\b|https://\S*crd")


@dataclass
class BootstrapFiles:
    """The files below ``top`` that may prepare a cluster. Those that a sync has ``deployed`` do not."""

    top: Path
    deployed: set[Path]

    def sign_of(self, need: Need) -> str:
        """Names a file that seems to install what is needed; empty if there is none."""
        names = "|".join(map(re.escape, self._names(need)))
        mention = re.compile(rf"(?<![\w-])({names})(-crds?)?(?![\w-]|/v\d\w*\s)")
        for file, text in self.texts.items():
            if mention.search(text):
                return f"{file} may install it before the first sync"
        return ""

    def _names(self, need: Need) -> set[str]:
        """Returns the names by which a script may refer to an object, or to what provides it."""
        key = need.key
        is_of_operator = key.kind == CRD or key.name == key.group
        names = {key.group, *packages.names_for(key.group)} if is_of_operator else {key.name}
        for provider in need.providers:
            sync = provider.step.sync
            if is_of_operator and sync.resource.kind == HELM_RELEASE:
                names.add(sync.key.name)
            if isinstance(provider.origin, RemotePackage):
                names.add(provider.origin.name)
            elif len(provider.origin.files) == 1:
                names.add("/".join(provider.origin.files[0].parts[-2:]))

            # The name of a single folder, such as apps, is too common a word.
            path = str(sync.setting("path") or sync.setting("source.path") or "").strip("./")
            if "/" in path or "crd" in path:
                names.add(path)
        return names - {""}

    @cached_property
    def texts(self) -> dict[Path, str]:
        """The text of each file without comments. Of a script, only the commands that install something."""
        listing = source.listing(
            self.top,
            also=lambda name: bool(_SCRIPT.fullmatch(name) or _DECLARATION.fullmatch(name)),
        )
        texts = {}
        for file in listing.files:
            is_script = _SCRIPT.fullmatch(file.name)
            if not is_script and not _BOOTSTRAP_PATH.search(str(file.relative_to(self.top))):
                continue
            if real_path(file) in self.deployed:
                continue

            lines = text_of(file).replace("\\\n", " ").splitlines()
            lines = [line for line in lines if not line.lstrip().startswith(("#", "//"))]
            if is_script:
                lines = [line for line in lines if _INSTALLS.search(line[:1000])]
            texts[file] = "\n".join(lines)
        return texts
