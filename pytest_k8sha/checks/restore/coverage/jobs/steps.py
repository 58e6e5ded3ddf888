"""What each known program of a backup job reads, and where it writes that."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from posixpath import join

from pytest_k8sha.checks.restore.coverage.jobs import options
from pytest_k8sha.checks.restore.coverage.jobs.options import Arguments, read_arguments

STREAM = "-"
"""Stands for the standard input or output."""
_STREAMS = {"", "/dev/stdin", "/dev/stdout"}
_RUN_ANOTHER = {"kubectl", "oc", "sudo", "xargs"}


@dataclass(frozen=True)
class Step:
    """One command that passes data on. A dump reads no path."""

    reads: Sequence[str]
    writes: Sequence[str]
    is_upload: bool = False
    databases: Sequence[str] = ()
    """Those to which a dump is limited."""
    doubt: str = ""
    """Why it may leave out data."""


def step_of(argv: Sequence[str]) -> Step | None:
    """Returns what a command does. None unless it is known to dump, archive, filter, copy or upload."""
    names = [word.rpartition("/")[2] for word in argv]
    start = 0
    if names and names[0] in _RUN_ANOTHER:
        start = next((index for index, name in enumerate(names) if name in _PROGRAMS), 0)
    if not names or names[start] not in _PROGRAMS:
        return None

    program = names[start]
    words = list(argv[start + 1 :])
    if program == "tar" and words and not words[0].startswith("-"):
        # In the traditional form, the letters have no dash, and the file follows all of them.
        words[0] = "-" + "".join(sorted(words[0], key=lambda letter: letter == "f"))

    known, describe = _PROGRAMS[program]
    arguments = read_arguments(words, known)
    step = describe(arguments)
    if step is None:
        return None

    step = replace(step, reads=_paths(step.reads), writes=_paths(step.writes))
    if arguments.unknown:
        doubt = f"the option {arguments.unknown[0]} of {program} is not known to keep all data"
        return replace(step, doubt=doubt)
    return step


def _paths(words: Sequence[str]) -> list[str]:
    return [STREAM if word in _STREAMS else word for word in words]


def _pg_dump(arguments: Arguments) -> Step:
    named = arguments.value("-d", "--dbname")
    databases = [named] if named else arguments.operands
    return Step([], [arguments.value("-f", "--file")], databases=databases)


def _whole_server(*output: str) -> Callable[[Arguments], Step]:
    return lambda arguments: Step([], [arguments.value(*output)])


def _mysqldump(arguments: Arguments) -> Step:
    step = Step([], [arguments.value("-r", "--result-file")], databases=arguments.operands)
    if arguments.has("-A", "--all-databases"):
        return replace(step, databases=())

    # A variable may stand for options, so only a name after another name is a table.
    names = [operand for operand in arguments.operands if not operand.startswith("$")]
    if len(names) > 1 and not arguments.has("-B", "--databases"):
        return replace(step, doubt="it dumps only the tables that it names")
    return step


def _mongodump(arguments: Arguments) -> Step:
    output = arguments.values.get("--archive", arguments.value("-o", "--out") or "dump")
    named = arguments.value("-d", "--db")
    return Step([], [output], databases=[named] if named else [])


def _redis(arguments: Arguments) -> Step | None:
    return Step([], [arguments.value("--rdb")]) if arguments.has("--rdb") else None


def _xtrabackup(arguments: Arguments) -> Step | None:
    output = STREAM if arguments.has("--stream") else arguments.value("--target-dir")
    return Step([], [output]) if arguments.has("--backup") else None


def _etcdctl(arguments: Arguments) -> Step | None:
    files = _after(arguments, "snapshot save")
    return Step([], files) if files else None


def _sqlite(arguments: Arguments) -> Step | None:
    database = arguments.operands[:1]
    statement = " ".join(arguments.operands[1:]).split()
    if statement == [".dump"]:
        return Step(database, [STREAM])
    if statement and statement[0].lower() in {".backup", "vacuum"}:
        return Step(database, [statement[-1].strip("'\";")])
    return None


def _filter(arguments: Arguments) -> Step:
    """A program that compresses or encrypts. It writes the result of a file next to that file."""
    files = [operand for operand in arguments.operands if operand != STREAM]
    output = arguments.value("-o", "--output")
    if files and not output and not arguments.has("--stdout"):
        return Step(files, [f"{file}.*" for file in files])
    return Step(files or [STREAM], [output])


def _compressor(arguments: Arguments) -> Step:
    return _to_output(arguments) if arguments.has("-c") else _filter(arguments)


def _to_output(arguments: Arguments) -> Step:
    return Step(arguments.operands or [STREAM], [arguments.value("-o", "--output")])


def _openssl(arguments: Arguments) -> Step | None:
    encrypts = any(operand.startswith(("enc", "aes")) for operand in arguments.operands[:1])
    return Step([arguments.value("-in")], [arguments.value("-out")]) if encrypts else None


def _tee(arguments: Arguments) -> Step:
    return Step([STREAM], [STREAM, *arguments.operands])


def _tar(arguments: Arguments) -> Step | None:
    if not arguments.has("-c", "--create"):
        return None

    directory = arguments.value("-C", "--directory")
    members = [join(directory, operand) for operand in arguments.operands]
    return Step(members or ["."], [arguments.value("-f", "--file")])


def _zip(arguments: Arguments) -> Step:
    step = Step(arguments.operands[1:] or [STREAM], arguments.operands[:1] or [STREAM])
    return _if_recursive(step, arguments, "-r", "--recurse-paths")


def _rsync(arguments: Arguments) -> Step | None:
    step = _transfer(arguments)
    return step and _if_recursive(step, arguments, "-r", "--recursive", "-a", "--archive")


def _google(arguments: Arguments) -> Step | None:
    step = _transfer(arguments, "cp,mv,rsync")
    return step and _if_recursive(step, arguments, "-r", "-R", "--recursive")


def _if_recursive(step: Step, arguments: Arguments, *names: str) -> Step:
    """For a program that skips directories without an error. A name with a suffix or a variable counts as a file."""
    last_parts = [path.rpartition("/")[2].strip(".") for path in step.reads]
    is_files = all(part == STREAM or "." in part or "$" in part for part in last_parts)
    if is_files or arguments.has(*names):
        return step
    return replace(step, doubt=f"it copies without {names[0]}, which leaves out directories")


def _copy(arguments: Arguments) -> Step | None:
    *sources, target = arguments.operands or [""]
    return Step(sources, [target]) if sources else None


def _transfer(arguments: Arguments, copies: str = "", streams: str = "") -> Step | None:
    """``copies`` and ``streams`` have the subcommands that upload paths, and the standard input."""
    paths = _after(arguments, copies) if copies else arguments.operands
    if streams and _after(arguments, streams):
        paths = [STREAM, *_after(arguments, streams)]
    if len(paths) < 2:
        return None

    *sources, target = paths
    return Step(sources, [target], is_upload=not target.startswith(("/", ".", STREAM)))


def _aws(arguments: Arguments) -> Step | None:
    if arguments.operands[:2] == ["s3api", "put-object"]:
        return _upload_of("--body")(arguments)
    return _transfer(arguments, "s3 cp,s3 mv,s3 sync")


def _upload_of(*source: str) -> Callable[[Arguments], Step | None]:
    def describe(arguments: Arguments) -> Step | None:
        path = arguments.value(*source)
        return Step([path], [], is_upload=True) if path else None

    return describe


def _az(arguments: Arguments) -> Step | None:
    is_upload = {"upload", "upload-batch"}.intersection(arguments.operands)
    return _upload_of("-f", "--file", "-s", "--source")(arguments) if is_upload else None


def _to_repository(arguments: Arguments, subcommand: str, skip: int = 0) -> Step | None:
    """``skip`` is the number of operands before the paths."""
    if not set(subcommand.split()) <= set(arguments.operands):
        return None

    paths = [STREAM] if arguments.has("--stdin") else _after(arguments, subcommand)[skip:]
    return Step(paths or ["."], [], is_upload=True)


def _after(arguments: Arguments, subcommands: str) -> list[str]:
    """Returns the operands after one of the subcommands, which commas separate."""
    for words in map(str.split, subcommands.split(",")):
        for start in range(len(arguments.operands)):
            end = start + len(words)
            if arguments.operands[start:end] == words:
                return arguments.operands[end:]
    return []


_PROGRAMS: dict[str, tuple[str, Callable[[Arguments], Step | None]]] = {
    "pg_dump": (options.PG_DUMP, _pg_dump),
    "pg_dumpall": (options.PG_DUMPALL, _whole_server("-f", "--file")),
    "pg_basebackup": (options.PG_BASEBACKUP, _whole_server("-D", "--pgdata")),
    **dict.fromkeys(["mysqldump", "mariadb-dump"], (options.MYSQLDUMP, _mysqldump)),
    **dict.fromkeys(["xtrabackup", "mariabackup", "mariadb-backup"], (options.XTRABACKUP, _xtrabackup)),
    "mongodump": (options.MONGODUMP, _mongodump),
    **dict.fromkeys(["redis-cli", "valkey-cli"], (options.REDIS, _redis)),
    "etcdctl": (options.ETCDCTL, _etcdctl),
    "sqlite3": ("-readonly -bail -batch", _sqlite),
    **dict.fromkeys(["gzip", "pigz", "bzip2", "pbzip2", "lz4"], (options.COMPRESSOR, _compressor)),
    "xz": (options.XZ, _compressor),
    "zstd": (options.ZSTD, _compressor),
    "gpg": (options.GPG, _filter),
    "age": (options.AGE, _to_output),
    "openssl": (options.OPENSSL, _openssl),
    "cat": ("", _to_output),
    "base64": ("-w= --wrap=", _to_output),
    "pv": ("-[abefnpqrt] -[iL]=", _to_output),
    "tee": ("-a --append", _tee),
    "tar": (options.TAR, _tar),
    "zip": (options.ZIP, _zip),
    **dict.fromkeys(["cp", "mv"], (options.COPY, _copy)),
    "rsync": (options.RSYNC, _rsync),
    "scp": (options.SCP, _transfer),
    "aws": (options.AWS, _aws),
    "s3cmd": (options.S3CMD, partial(_transfer, copies="put,sync")),
    "s5cmd": (options.S5CMD, partial(_transfer, copies="cp,mv,sync", streams="pipe")),
    "gsutil": (options.GSUTIL, _google),
    "gcloud": (options.GCLOUD, _google),
    "az": (options.AZ, _az),
    "azcopy": (options.AZCOPY, partial(_transfer, copies="copy,cp,sync")),
    **dict.fromkeys(["mc", "mcli"], (options.MC, partial(_transfer, copies="cp,mv,put,mirror", streams="pipe"))),
    "rclone": (options.RCLONE, partial(_transfer, copies="copy,copyto,move,moveto,sync", streams="rcat")),
    "restic": (options.RESTIC, partial(_to_repository, subcommand="backup")),
    "borg": (options.BORG, partial(_to_repository, subcommand="create", skip=1)),
    "kopia": (options.KOPIA, partial(_to_repository, subcommand="snapshot create")),
    "curl": (options.CURL, _upload_of("-T", "--upload-file")),
}  # fmt: skip
