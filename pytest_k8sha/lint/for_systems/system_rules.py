"""The extension point through which a system describes its images and programs to the linter, and adds rules."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.registry import ExtensionPoint, System, systems
from pytest_k8sha.lint.declarations import ALL_IMAGES, by_kind, combined, declared_in

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.containers.pods import Container, Scope
    from pytest_k8sha.lint.declarations import Declaration, Source
    from pytest_k8sha.lint.engine.finding import LintFinding
    from pytest_k8sha.lint.sources.files import Texts


@dataclass(frozen=True, kw_only=True)
class Server:
    """How an image runs its server. The patterns are regular expressions."""

    programs: tuple[str, ...]
    data_directory: Callable[[Container], str | None]
    """Returns the absolute path; None if the manifests do not show it."""
    image_volume: Callable[[Container], str] = lambda _: ""
    """Returns the ``VOLUME`` of the image."""
    entrypoint_variables: str = ""
    """Matches the variables that only the image's entrypoint reads."""
    entrypoint_note: str = ""
    """What else changes when the entrypoint runs."""
    config_files: Mapping[str, str] = field(default_factory=dict)
    """Patterns for the names of configuration files, each with the remedy if the server does not read the file.
    ``{path}`` stands for its path."""
    config_paths: tuple[str, ...] = ()
    """The files and directories that the server reads by default, in addition to its data directory."""
    replication: str = ""
    """Matches any sign that replication is configured."""


@dataclass(frozen=True, kw_only=True)
class Image:
    """A well-known image.

    It has none of the `LintRules.programs` of any system, except for ``programs``::

        Image(repositories=("example/cache",), programs=("cache-cli",), variables="CACHE_.*")
    """

    repositories: tuple[str, ...]
    programs: tuple[str, ...] = ()
    lacks: Callable[[Container], Mapping[str, str]] = lambda _: {}
    """Returns other programs that this tag does not have, each with its replacement or an empty string."""
    variables: str = ""
    """A regular expression for the variables that the image sets."""
    server: Server | None = None
    rules: tuple[Callable[[Container], Iterable[Finding]], ...] = ()
    """Each is called for every container with this image."""


@dataclass(frozen=True, kw_only=True)
class Dump:
    """A program that dumps a database."""

    programs: tuple[str, ...]
    output: tuple[str, ...] = ()
    """The options that name the file or directory that it writes."""
    only_with_output: bool = False
    """Whether it does something else without such an option."""
    host: tuple[str, ...] = ()
    """The options, and ``$VARIABLES``, that name the one server that it reads."""
    advice: Callable[[list[str]], Iterable[tuple[str, str, str]]] = lambda _: ()
    """Returns the cause code, message and remedy for each option that a command line should have."""


@dataclass(frozen=True, kw_only=True)
class LintRules:
    """The rules and images that a system adds to ``k8sha lint``. Create it with `of`, below the functions that
    `lint_rule` declares::

        cache = Image(repositories=("example/cache",), programs=("cache-cli",))
        LINT_RULES = [LintRules.of(__name__, images=[cache], programs=("cache-cli",))]
    """

    programs: tuple[str, ...] = ()
    """Its programs, which the well-known images of other systems do not have."""
    uploads: tuple[str, ...] = ()
    """Those of its programs that copy a backup to remote storage."""
    images: tuple[Image, ...] = ()
    dumps: tuple[Dump, ...] = ()
    objects: Mapping[tuple[str, str], Callable[[Object, Scope], Iterable[Finding]]] = field(
        default_factory=dict
    )
    """Rules by the API group and kind of their objects. The fields of a custom resource may have any type."""
    declarations: Sequence[Declaration] = field(default=(), compare=False)
    repositories: Sequence[
        Callable[[Texts, list[tuple[str, str, str]]], Iterable[LintFinding]]
    ] = ()
    """Rules that get the whole input, and a list for the rule, subject and reason of what they cannot evaluate."""

    @staticmethod
    def of(*sources: Source, images: Sequence[Image] = (), **fields: Any) -> LintRules:
        """Collects the functions that `lint_rule` declares in modules, such as ``__name__``. ``images`` must have each
        repository that they name."""
        declared = declared_in(*sources)

        described = set(ALL_IMAGES)
        for image in images:
            described.update(image.repositories)
        named = {name for declaration in declared for name in declaration.images}
        missing = named - described
        if missing:
            raise UsageError(
                "a lint rule names a repository that no Image describes", value=min(missing)
            )

        with_rules = []
        for image in images:
            repositories = set(image.repositories)
            rules = [each.function for each in declared if repositories.intersection(each.images)]
            with_rules.append(replace(image, rules=(*image.rules, *rules)))

        objects = combined(by_kind(*sources))
        return LintRules(images=tuple(with_rules), objects=objects, declarations=declared, **fields)

    @property
    def containers(self) -> list[Callable[[Container], Iterable[Finding]]]:
        """The rules for all containers."""
        return [
            declaration.function
            for declaration in self.declarations
            if declaration.images == ALL_IMAGES
        ]


LINT_RULES: ExtensionPoint[LintRules] = ExtensionPoint("LintRules", LintRules)


@cache
def terms_of(system: System) -> list[str]:
    """Returns the lower-case terms in a system's ``lint_terms.txt``; none if it has no such file."""
    file = system.fixtures.with_name("lint_terms.txt")
    return file.read_text().split() if file.is_file() else []


def rules_for(texts: Iterable[str]) -> list[LintRules]:
    """Returns the rules that may apply to the texts. Importing all of them takes longer than linting a small file, so a
    system with terms is left out unless a text contains one. Such a system has no images or programs."""
    unseen = {term for system in systems() for term in terms_of(system)}
    for text in map(str.lower, texts):
        unseen = {term for term in unseen if term not in text}

    def may_apply(system: System) -> bool:
        terms = terms_of(system)
        return not terms or not unseen.issuperset(terms)

    return LINT_RULES.of(system for system in systems() if may_apply(system))


def base_lacks(container: Container, *, alpine_has_bash: bool = False) -> dict[str, str]:
    """Returns the common programs that an image based on Alpine, Debian or Ubuntu does not have unless it adds them."""
    if "alpine" not in container.image and container.repository != "busybox":
        return {"curl": "", "wget": ""}
    if alpine_has_bash:
        return {"curl": "wget"}
    return {"curl": "wget", "bash": "sh"}


_BASE = LintRules(
    programs=("kubectl",),
    images=(
        Image(repositories=("alpine", "busybox", "debian", "ubuntu"), lacks=base_lacks),
        Image(
            repositories=("curlimages/curl",), lacks=lambda _: {"bash": "sh"}, variables="CURL_.*"
        ),
    ),
)


@dataclass(frozen=True)
class Catalogue:
    """The `LintRules` of all systems, indexed."""

    programs: frozenset[str]
    uploads: frozenset[str]
    images: Mapping[str, Image]
    dumps: Mapping[str, Dump]
    containers: Sequence[Callable[[Container], Iterable[Finding]]] = ()


@cache
def catalogue() -> Catalogue:
    """Returns what the systems say about programs and images. A system with ``lint_terms.txt`` has no part in it."""
    programs: set[str] = set()
    uploads: set[str] = set()
    images: dict[str, Image] = {}
    dumps: dict[str, Dump] = {}
    container_rules = []

    for entry in (_BASE, *rules_for(())):
        programs.update(entry.programs, entry.uploads)
        uploads.update(entry.uploads)
        container_rules += entry.containers
        for image in entry.images:
            images.update(dict.fromkeys(image.repositories, image))
        for dump in entry.dumps:
            dumps.update(dict.fromkeys(dump.programs, dump))

    return Catalogue(frozenset(programs), frozenset(uploads), images, dumps, container_rules)


def image_of(container: Container) -> Image | None:
    """Returns the well-known image of a container. None for any other, including one with the same name in a private
    registry."""
    return catalogue().images.get(container.repository)


def server_of(container: Container) -> Server | None:
    """Returns the server that a container runs directly: with the image's command, or with its own arguments."""
    image = image_of(container)
    if image is None or image.server is None or container.is_init:
        return None

    arguments = (argument for argument, _ in container.command_line)
    # Without an argument, or with an option first, the image runs its own server.
    first = next(
        (argument for argument in arguments if not argument.endswith("docker-entrypoint.sh")), "-"
    )
    if first.startswith("-") or first.rpartition("/")[2] in image.server.programs:
        return image.server
    return None
