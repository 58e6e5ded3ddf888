"""The scripts that restore a dump of pg_dump or pg_dumpall into a scratch server."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.disaster_recovery.backup.databases.dump_restore import INCOMPLETE, UNSUPPORTED, DumpScripts

if TYPE_CHECKING:
    from pytest_k8sha.faults.probes.stores import Sql

_SETTINGS = """SELECT name || ' = ' || quote_literal(setting) FROM pg_settings
WHERE name IN ('shared_preload_libraries', 'max_locks_per_transaction', 'cron.database_name',
'extension_control_path', 'dynamic_library_path')"""
"""The settings of the source that a restore may need."""

_ENVIRONMENT = r"""
PATH="$PATH:$(ls -d /usr/lib/postgresql/*/bin /usr/pgsql-*/bin 2> /dev/null | sort -V | tail -n 1)"
unset PGPORT PGDATABASE PGHOSTADDR
export PGHOST=$HOME PGUSER=postgres PGOPTIONS='-c client_min_messages=error' LC_ALL=C
archive=
if [ -d "$DUMP" ]; then
  archive=$(find "$DUMP" -name toc.dat | head -n 1)
  archive=${archive%/toc.dat}
elif [ "$(head -c 5 "$DUMP")" = PGDMP ] || [ "$(head -c 7 "$DUMP")" = toc.dat ]; then
  archive=$DUMP
fi
statements() {
  if [ -z "$archive" ]; then cat "$DUMP"; else pg_restore --no-owner --no-acl --no-tablespaces -f - "$archive"; fi
}
opening() { statements 2> /dev/null | head -c 8192; }
kind=database
case $(opening | head -n 3) in *'database cluster dump'*) kind='database cluster' ;; esac
"""

INSPECT = rf"""{_ENVIRONMENT}
if [ -n "$archive" ]; then
  command -v pg_restore > /dev/null || pg_restore || exit
  if ! pg_restore -f /dev/null "$archive" 2> inspect.log; then
    grep -q -e 'unsupported version' -e 'does not support' inspect.log && exit {UNSUPPORTED}
    exit {INCOMPLETE}
  fi
  name=$(pg_restore --list "$archive" | sed -n '1,9s/^; *dbname: //p')
elif [ -d "$DUMP" ]; then
  [ -z "$(find "$DUMP" -name '[0-9]*.dat*')" ] || exit {INCOMPLETE}
  exit {UNSUPPORTED}
else
  case $(head -c 7 "$DUMP") in
    '-- MySQ' | '-- Mari') exit {UNSUPPORTED} ;;
    --* | pg_dump) ;;
    *) exit {UNSUPPORTED} ;;
  esac
  tail -c 300 "$DUMP" | grep -q "^-- PostgreSQL $kind dump complete" || exit {INCOMPLETE}
  name=$(opening | sed -n 's/^\\connect \([A-Za-z0-9_]*\)$/\1/p' | head -n 1)
fi
[ -n "$DATABASE" ] || [ "$kind" != database ] || echo "database=${{name:-postgres}}"
"""
"""Reads an archive to its end, or looks for the last comment of an SQL file."""

START = rf"""{_ENVIRONMENT}
set -e
if ! id -un > /dev/null 2>&1; then
  echo "postgres:x:$(id -u):$(id -g)::$HOME:/bin/sh" > passwd
  echo "postgres:x:$(id -g):" > group
  LD_PRELOAD=$(find /usr/lib* /opt -name libnss_wrapper.so 2> /dev/null | head -n 1)
  export LD_PRELOAD NSS_WRAPPER_PASSWD=$HOME/passwd NSS_WRAPPER_GROUP=$HOME/group
fi
for folder in /extensions/*/system; do
  [ ! -d "$folder" ] || export LD_LIBRARY_PATH="${{LD_LIBRARY_PATH:+$LD_LIBRARY_PATH:}}$folder"
done
initdb --pgdata=data --username=postgres --auth=trust --encoding=UTF8 --locale=C --no-sync > /dev/null
printf '%s\n' "$settings" "listen_addresses = ''" "unix_socket_directories = '$HOME'" 'fsync = off' \
  'max_worker_processes = 0' 'max_logical_replication_workers = 0' 'max_wal_size = 256MB' \
  'dynamic_shared_memory_type = mmap' 'timescaledb.telemetry_level = off' >> data/postgresql.conf
PGSERVICE=none pg_ctl --pgdata=data --log=server.log --wait --timeout=300 start || {{ tail -n 5 server.log; exit 1; }}
"""
"""initdb needs a user name, which some images provide only through nss_wrapper. Without background workers no job or
subscription runs. PGSERVICE names no service, so that dblink and postgres_fdw cannot connect to any server.
CloudNativePG's extension images keep the libraries that they depend on in ``system``."""

LOAD = rf"""{_ENVIRONMENT}
if [ "$kind" = database ] && [ "$DATABASE" != postgres ] && ! opening | grep -q '^CREATE DATABASE '; then
  encoding=$(opening | sed -n "s/^SET client_encoding = '\(.*\)';/\1/p" | head -n 1)
  createdb --template=template0 --encoding="${{encoding:-UTF8}}" -- "$DATABASE" || exit
  export PGDATABASE="$DATABASE"
fi
PGOPTIONS="$PGOPTIONS -c timescaledb.restoring=on"
{{
  statements | sed '/^CREATE DATABASE /s/ TABLESPACE = [^ ;]*//' |
    psql --no-psqlrc --quiet --echo-errors --set=VERBOSITY=verbose --output=/dev/null --file=-
  echo "psql exited with code $?"
}} 2>&1 | sed -n -e '/^psql:[^ ]* ERROR: /{{x;/./p;d;}}' -e '/^psql:[^ ]* STATEMENT: /{{H;s/.*//;x;s/\n/ /;p;d;}}' \
  -e '/^psql exited /{{x;/./p;x;p;d;}}' -e '/^pg_restore: error/p' -e '/No space left on device/p'
"""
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
    extensions = "|".join(re.escape(str(name)) for (name,) in source("SELECT name FROM pg_available_extensions"))
    missing = rf'{_CANNOT_LOAD}"?({extensions})"?[ ;]' if extensions else ""
    directory = r"(.*)/(?:toc|\d+)\.dat(?:\.\w+)?"
    return DumpScripts(INSPECT, start, LOAD, ERROR, HARMLESS, directory=directory, missing_extension=missing)
