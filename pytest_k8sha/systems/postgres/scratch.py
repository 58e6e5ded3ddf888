"""The scripts that restore a dump of pg_dump or pg_dumpall into a scratch server."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.databases.dump_restore import DumpScripts, read_script
from pytest_k8sha.core import commands

if TYPE_CHECKING:
    from pytest_k8sha.experiments.writes.data_loss.stores import Sql

_SETTINGS = """SELECT name || ' = ' || quote_literal(setting) FROM pg_settings
WHERE name IN ('shared_preload_libraries', 'max_locks_per_transaction', 'cron.database_name',
'extension_control_path', 'dynamic_library_path')"""
"""The settings of the source that a restore may need."""

_ENVIRONMENT = read_script(__file__, "dump_environment.sh")

INSPECT = _ENVIRONMENT + read_script(__file__, "dump_inspect.sh")
"""Reads an archive to its end, or looks for the last comment of an SQL file."""

START = _ENVIRONMENT + read_script(__file__, "dump_start.sh")
"""initdb needs a user name, which some images provide only through nss_wrapper. Without background workers no job or
subscription runs. PGSERVICE names no service, so that dblink and postgres_fdw cannot connect to any server.
CloudNativePG's extension images keep the libraries that they depend on in ``system``."""

LOAD = _ENVIRONMENT + read_script(__file__, "dump_load.sh")
"""Prints each error on one line with the start of its statement. The database keeps its name, because a dump may refer
to it. TimescaleDB's restore mode, which ``timescaledb_pre_restore()`` would set for one database, is on in every
session of the load and in no later one. Other servers ignore the setting."""

ERROR = (
    r"^psql:\S* (ERROR): +([0-9A-Z]{5}):(?:.* STATEMENT: +((?:COPY|INSERT INTO|ALTER TABLE ONLY"
    r"|CREATE (?:DATABASE|TABLE|EXTENSION IF NOT EXISTS|(?:UNIQUE )?INDEX|VIEW|FUNCTION)) [\w.]+))?"
    r"|^psql:\S* (ERROR)|^(psql exited with code [1-9]\d*)|^(pg_restore: error)"
)

HARMLESS = (
    r"ERROR: +(?:42704: role |42P04: |42P06: |08001: .* STATEMENT: +REFRESH )"
    r"| STATEMENT: +(?:DROP|GRANT|REVOKE|COMMENT ON|(?:CREATE|ALTER) (?:ROLE|TABLESPACE)|ALTER DEFAULT PRIVILEGES"
    r"|SET (?:SESSION AUTHORIZATION|default_tablespace|transaction_timeout)|ALTER .* OWNER TO"
    r"|ALTER TABLE .* DROP (?:CONSTRAINT|DEFAULT))\b"
)
"""Errors about roles, privileges and tablespaces, about what ``--clean`` drops from an empty server, and about a
materialized view that needs another server."""

_CANNOT_LOAD = r"ERROR: +(?:0A000|58P01|XX000): .* STATEMENT: +CREATE EXTENSION (?:IF NOT EXISTS )?"
"""The control file or a library of an extension is missing."""


def scripts(source: Sql) -> DumpScripts:
    """Returns the scripts for the dumps of a server."""
    settings = "\n".join(str(line) for (line,) in source(_SETTINGS))
    start = f"settings={commands.quote(settings)}\n{START}"
    extensions = "|".join(
        re.escape(str(name)) for (name,) in source("SELECT name FROM pg_available_extensions")
    )
    missing = rf'{_CANNOT_LOAD}"?({extensions})"?[ ;]' if extensions else ""
    directory = r"(.*)/(?:toc|\d+)\.dat(?:\.\w+)?"
    return DumpScripts(
        INSPECT, start, LOAD, ERROR, HARMLESS, directory=directory, missing_extension=missing
    )
