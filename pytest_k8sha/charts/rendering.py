"""The output of ``helm template``, which is how Argo CD sees a chart: without ``lookup``."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.systems.helm.charts import api_versions

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.systems.helm.releases.configuration import Configuration
    from pytest_k8sha.systems.helm.releases.runner import ReleaseRunner

_SEPARATOR = re.compile(r"^---.*\n", re.MULTILINE)
_SOURCE = re.compile(r"^# Source: (.+)", re.MULTILINE)
# A file in the folder crds of the chart or a subchart, such as shop/charts/db/crds/a.yaml.
_CRDS_FOLDER = re.compile(r"[^/]+/(charts/[^/]+/)*crds/")
_DEFINITION = re.compile(r"^kind: \W?CustomResourceDefinition\b", re.MULTILINE)


@dataclass
class Document:
    """One YAML document. It is parsed on first use, because the CRDs of one chart can take seconds."""

    source: str
    text: str

    @property
    def is_in_crds_folder(self) -> bool:
        return bool(_CRDS_FOLDER.match(self.source))

    @property
    def is_definition(self) -> bool:
        return bool(_DEFINITION.search(self.text))

    @cached_property
    def objects(self) -> list[Object]:
        try:
            return manifests.load_text(self.text, self.source, duplicate_keys=True)
        except FileProblems:
            return []  # the release itself shows whether Helm and the API server accept it


@dataclass(frozen=True)
class Rendering:
    """A rendered chart. It has no documents if there is an ``error``."""

    documents: list[Document]
    error: str = ""
    added_apis: tuple[str, ...] = ()
    """What ``.Capabilities.APIVersions`` had besides the APIs of the cluster."""

    def templates(self, *, with_definitions: bool = False) -> list[Object]:
        """Returns the objects of the templates, hooks included."""
        documents = [document for document in self.documents if not document.is_in_crds_folder]
        if not with_definitions:
            documents = [document for document in documents if not document.is_definition]
        return objects_of(documents)

    def find(self, key: Key) -> Object | None:
        """Returns the manifest of an object. Most templates omit the namespace."""
        for manifest in self.templates():
            if Key.of(manifest) in {key, replace(key, namespace="")}:
                return manifest
        return None

    def not_in(self, other: Rendering) -> list[Document]:
        texts = {document.text for document in other.documents}
        return [document for document in self.documents if document.text not in texts]


def objects_of(documents: Iterable[Document]) -> list[Object]:
    return [obj for document in documents for obj in document.objects]


def render(
    runner: ReleaseRunner,
    configuration: Configuration,
    kinds: list[Kind],
    added_apis: tuple[str, ...] = (),
) -> Rendering:
    """Renders a chart for the runner's release, for a cluster that serves these kinds."""
    apis = {*api_versions(kinds), *added_apis}

    options = commands.options(
        namespace=runner.namespace,
        kube_version=runner.cluster.client.get("/version")["gitVersion"],
        api_versions=sorted(apis),
    )
    command = commands.argv(
        "helm template {} {} {} --include-crds", runner.name, configuration.chart.path, options
    )
    answer = processes.run(
        [*command, *configuration.options], env=runner.environment, timeout=300, check=False
    )
    if answer.code:
        runner.mask.learn(configuration)
        return Rendering([], runner.mask(answer.stderr.strip()) or f"exit code {answer.code}")
    return Rendering(list(split(answer.stdout)), added_apis=added_apis)


def split(output: str) -> Iterator[Document]:
    """Yields the documents of Helm's output. For a file of crds/, only the first one names its source."""
    source = ""
    for text in _SEPARATOR.split(output):
        named = _SOURCE.match(text)
        if named:
            source = named[1]
        yield Document(source, text)
