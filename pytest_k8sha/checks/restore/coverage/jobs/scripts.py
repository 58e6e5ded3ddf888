"""Finds the commands with which a backup job succeeds without saving the data."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath

_DUMPS = {"pg_dump", "pg_dumpall", "pg_basebackup", "mysqldump", "mariadb-dump", "mongodump"}
_COPIES = {"tar", "zip", "cp", "mv", "rsync"}
_TRANSFERS = {"aws", "gsutil", "s3cmd", "rclone", "rsync", "restic", "borg"}
_WITHOUT_EFFECT = {"set", "export", "echo", "date", "sleep", "true", "exit", "cd", "ls", "mkdir"}
_LOCAL = _WITHOUT_EFFECT | {"gzip", "bzip2", "xz", "zstd", "rm"}

DUMP_PROGRAM = re.compile("|".join(sorted(_DUMPS)))
COPY_PROGRAM = re.compile(rf"\b({'|'.join(sorted(_COPIES - {'mv'}))})\b")
"""It omits `mv`, with which a script often only renames the result of another program."""

_PREFIX = re.compile(r"^((\S*/)?(ba|da|a)?sh( -\w*o \w+| -\w+)+( |$)|exec |\w+=\S*( |$))*")
"""Matches a shell and the variables in front of a program."""
_WITHOUT_ROWS = re.compile(
    r" --(schema-only|globals-only|roles-only|no-data)( |$)|^pg_dump(all)?( .*)? -[sg]( |$)"
    r"|^(?!.* --section[ =](?!pre-|post-)).* --section[ =](pre|post)-data( |$)"
    r"|^(?!.* (-n|--schema)).* --exclude-table-data[ =]\*(\.\*)?( |$)"
)
_WITHOUT_UPLOAD = re.compile(
    r" --dry-?run( |$)"
    r"| (cp|r?sync|get) (s3|gs)://\S+ [/.-](?!.*(://|\$))"
    r"|^(restic|borg)(?!.* (backup|create|copy)( |$)).* (forget|prune|check|snapshots|unlock|init)( |$)"
)
_LISTING = re.compile(r"(aws( \S+)* s3|gsutil|s3cmd|rclone) ls[dfl]?( |$)")
_OUTPUT = re.compile(
    r"(?:tar -?(?=[a-z]*c)[a-z]*f|tar .*--file|zip(?: -\w+)*)[ =](\S+).*|(?:cp|mv|rsync)(?!.* --?t) .* (\S+)"
)
"""Matches a command that copies files, and captures where it writes them."""
_EARLY_EXIT = re.compile(r"[^|&(]*?(^|;)[ \t]*exit( 0)?[ \t]*(;|$)", re.MULTILINE)
"""Matches a script up to a successful exit that cannot depend on the result of another command."""
_UNRESOLVED_PATHS = re.compile(r"[$`?{\[]|\.\.|\bcd\b|-from\b| -t |--pattern")
"""Matches variables, patterns and lists of files, with which a script may copy any path."""
_DATE = r"\$\(date[^()]*\)"
_UPLOAD_DUMP = "have the job upload its dump to an object store outside the cluster"


@dataclass(frozen=True)
class ScriptDefect:
    problem: str
    remedy: str
    is_certain: bool
    """False if the script also runs a program that is not known, and may save the data."""


def normalized(script: str) -> str:
    """Returns a script as the other functions expect it: in lower case, and without comment lines."""
    return re.sub(r"(?m)^[ \t]*#.*", "", script.lower())


def has_only_known_programs(script: str) -> bool:
    """False for any script with a condition, a loop or a function, whose keywords count as programs."""
    programs = {program for program, _ in _commands(script)}
    return programs <= _DUMPS | _COPIES | _TRANSFERS | _LOCAL


def has_transfer(script: str) -> bool:
    return any(program in _TRANSFERS for program, _ in _commands(script))


def until_exit(script: str) -> str:
    """Returns the part of a script that runs. The script must have only known programs."""
    match = _EARLY_EXIT.match(script)
    return match[0] if match else script


def copied_paths(script: str) -> list[PurePosixPath]:
    """Returns the paths that a script with only known programs may copy: the root if they are not known."""
    everything = [PurePosixPath("/")]
    lines = [line for program, line in _commands(script) if program not in _WITHOUT_EFFECT]
    if not lines:
        return []
    if _UNRESOLVED_PATHS.search(re.sub(_DATE, "", script)):
        return everything

    paths: list[PurePosixPath] = []
    for line in lines:
        program, *words = re.split(r"[ =<>]+", line)
        absolute = [word.partition("*")[0] for word in words if word.startswith("/")]

        # A copy has a source and a destination. One that is not among these is a relative path.
        remote = [word for word in words if ":" in word or word == "-"]
        required = 1 if program == "restic" else 2
        if program in _COPIES | _TRANSFERS and len(absolute + remote) < required:
            return everything
        paths += map(PurePosixPath, absolute)
    return paths or everything


def defect_of(script: str, *, has_destination: bool) -> ScriptDefect | None:
    """Judges a script in lower case. ``has_destination`` says whether its job has a volume or a store to write to."""
    commands = list(_commands(script))
    programs = {program for program, _ in commands}
    dumps = [line for program, line in commands if program in _DUMPS]
    transfers = [line for program, line in commands if program in _TRANSFERS]
    is_known = programs <= _DUMPS | _TRANSFERS | _LOCAL

    # A dump of the roles is often followed by one of each database, in a loop or under another program.
    mentions = [line for _, line in commands if any(name in line for name in _DUMPS)]
    if dumps and all(map(_WITHOUT_ROWS.search, mentions)):
        remedy = "add a dump without options such as --schema-only, --globals-only and --no-data"
        return ScriptDefect("it dumps only the schema or the roles", remedy, is_known)

    if dumps and not has_destination:
        problem = "it has neither a volume nor a known store for its dump"
        return ScriptDefect(problem, _UPLOAD_DUMP, is_known and not transfers)

    remedy = "add a command that copies the data to a store outside the cluster"
    mentions = [line for _, line in commands if _TRANSFERS.intersection(line.split())]
    if transfers and all(map(_WITHOUT_UPLOAD.search, mentions)):
        problem = "its transfers are only dry runs, downloads or maintenance"
        return ScriptDefect(problem, remedy, is_known and not dumps)

    if programs <= _WITHOUT_EFFECT:
        return ScriptDefect("none of its commands copies data", remedy, is_certain=bool(programs))
    return None


def copy_in_container(script: str, mount_paths: Sequence[str]) -> ScriptDefect | None:
    """Returns a defect if a script copies files, and writes all copies outside its volumes."""
    commands = list(_commands(script))
    programs = {program for program, _ in commands}
    if programs.isdisjoint(_COPIES) or programs & _DUMPS:
        return None

    outputs = []
    for program, line in commands:
        outputs += re.findall(r">+ ?(\S+)", line)
        if program in _COPIES:
            match = _OUTPUT.fullmatch(re.sub(r" ?\d?>+ ?\S+", "", line))
            if not match:
                return None
            outputs.append(match[1] or match[2])

    files = [PurePosixPath(output) for output in outputs if output != "-"]
    if not files or any(_may_be_mounted(file, mount_paths) for file in files):
        return None

    problem = "it writes the copy into its container, which is deleted with the pod"
    remedy = "have the job upload its copy to an object store outside the cluster"
    return ScriptDefect(problem, remedy, is_certain=programs <= _COPIES | _LOCAL)


def dump_without_upload(script: str, mount_paths: Sequence[str]) -> ScriptDefect | None:
    """Returns a defect if a script with only known programs has dumps, and only lists its store."""
    commands = list(_commands(script))
    dumps = [line for program, line in commands if program in _DUMPS]
    transfers = [line for program, line in commands if program in _TRANSFERS]
    if not dumps or not transfers or not all(map(_LISTING.match, transfers)):
        return None

    problem = "it only lists its store, and uploads nothing"
    return ScriptDefect(problem, _UPLOAD_DUMP, is_certain=not mount_paths)


def _may_be_mounted(path: PurePosixPath, mount_paths: Sequence[str]) -> bool:
    known_part, variable, _ = str(path).partition("$")
    if variable and any(mount.startswith(known_part) for mount in mount_paths):
        return True
    return not path.is_absolute() or any(map(path.is_relative_to, mount_paths))


def _commands(script: str) -> Iterator[tuple[str, str]]:
    """Yields the program and the line of each command. What is split wrongly counts as an unknown program."""
    text = re.sub(rf"\\\n|[\"']|{_DATE}|\d?>&\d", "", script)
    for part in re.split(r"[\n;|&(`]", text):
        words = _PREFIX.sub("", " ".join(part.split())).split()
        if words:
            program = words[0].rpartition("/")[2]
            yield program, " ".join([program, *words[1:]])
