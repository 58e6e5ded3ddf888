"""Computes table digests, so that two servers can be compared without transferring their data.

The most important tables change constantly. For those, only the unchanged rows are compared: every dump made in the
meantime must contain them.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.databases.dump_restore import Table
from pytest_k8sha.extension import SqlRefused
from pytest_k8sha.systems.postgres.transactions import WRAPAROUND, Transactions

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups.plan import ApplicationPlan
    from pytest_k8sha.experiments.writes.data_loss.stores import Sql
    from pytest_k8sha.systems.postgres.psql import Psql

FULL_SAMPLE_BYTES = 1 << 17
"""The table size in bytes up to which every row's hash is sampled. Larger tables are sampled at 1 in 16, 1 in 256, and
so on."""

_SESSION = """SET default_transaction_read_only = on; SET search_path = pg_catalog; SET extra_float_digits = 3;
SET row_security = off; SET statement_timeout = {milliseconds}"""
"""Overrides the settings of a database or role that change how a row is printed, or hide rows."""

_DATABASES = "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY 1"

TABLES = """
SELECT quote_ident(n.nspname) || '.' || quote_ident(c.relname), pg_relation_size(c.oid), c.oid, t.xmin,
(SELECT string_agg(DISTINCT a.xmin::text, ' ') FROM pg_attribute a WHERE attrelid = c.oid),
(SELECT md5(string_agg(concat_ws(' ', attname, format_type(atttypid, atttypmod),
(SELECT string_agg(enumlabel, ' ' ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid IN (u.oid, u.typelem))),
',' ORDER BY attnum)) FROM pg_attribute JOIN pg_type u ON u.oid = atttypid WHERE attrelid = c.oid AND attnum > 0)
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_type t ON t.oid = c.reltype
WHERE c.relkind = 'r' AND c.relpersistence = 'p' AND n.nspname !~ '^(pg_|information_schema$)'
AND c.relname !~ '^k8sha_' AND NOT EXISTS (SELECT FROM pg_depend d
WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e')
ORDER BY 1
""".strip().replace("\n", " ")
"""Lists the tables that a dump contains, with the transactions that named them and defined their columns. Excludes
system tables, tables of extensions, and the test tables of k8sha."""

ROWS = """
SELECT count(*), coalesce(sum(('x' || substr(hash, 1, 16))::bit(64)::bigint::numeric), 0),
coalesce(sum(writer::numeric), 0), coalesce(max(writer::bigint), 0),
coalesce(string_agg(substr(hash, 1, 16) || ':' || writer, ' ') FILTER (WHERE right(hash, {width}) = '{zeros}'), '')
FROM (SELECT md5(k8sha_row::text) AS hash, k8sha_row.xmin::text AS writer FROM ONLY {name} k8sha_row
OFFSET 0) k8sha_rows
""".strip().replace("\n", " ")
"""``xmin`` is the transaction that wrote a row. It also differs if a row was changed and then changed back."""


def read_server(
    connect: Callable[[str], Psql], plan: ApplicationPlan, like: Mapping[str, Table] | None
) -> dict[str, Table]:
    """Returns the digests of the plan's database, or those of all databases as ``DATABASE.SCHEMA.TABLE``."""
    with connect("postgres") as sql:
        databases = [str(name) for (name,) in sql(_DATABASES) if plan.only_database in {"", name}]

    tables: dict[str, Table] = {}
    for database in databases:
        # libpq would read a name with = as settings.
        quoted = database.replace("\\", "\\\\").replace("'", "\\'")
        with connect(f"dbname='{quoted}'") as sql:
            sql(_SESSION.format(milliseconds=min(math.ceil(plan.takes * 1000), 2**31 - 1)))
            tables |= read(sql, like, f"{database}." if plan.all_databases else "")
    return tables


def read(sql: Sql, like: Mapping[str, Table] | None = None, prefix: str = "") -> dict[str, Table]:
    """Returns the digest of each table by ``prefix`` and its quoted name, sampled as in ``like``. Raises the errors of
    ``sql``."""
    transactions = Transactions.read(sql)
    undated = []
    for name, size, oid, name_xid, column_xids, columns in sql(TABLES):
        before = (like or {}).get(f"{prefix}{name}")
        width = before.width if before else _width(int(size))
        try:
            [(rows, digest, writers, newest, sample)] = sql(
                ROWS.format(name=name, width=width, zeros="0" * width)
            )
        except SqlRefused as error:
            if str(error).endswith("(42P01)"):  # it was dropped since it was listed
                continue
            raise

        transactions.add_file(sql, int(oid), int(newest))
        table = Table(
            int(rows),
            str(digest),
            str(writers),
            tuple(str(sample).split()),
            width,
            columns=str(columns),
        )
        undated.append(
            (f"{prefix}{name}", (table, str(name_xid), str(column_xids).split(), int(newest)))
        )

    return {name: _dated(sql, transactions, *facts) for name, facts in undated}


def _dated(
    sql: Sql,
    transactions: Transactions,
    table: Table,
    name_xid: str,
    column_xids: list[str],
    newest: int,
) -> Table:
    """Adds the times. A row counts as new when its table is renamed or its columns change."""
    rows = [row.split(":") for row in table.sample]
    times = transactions.commit_times(sql, {name_xid, *column_xids, *(xid for _, xid in rows)})
    altered = max(times[xid] for xid in (name_xid, *column_xids))
    return replace(
        table,
        created=times[name_xid],
        written=max(altered, transactions.committed_by(newest))
        if transactions.next_id < WRAPAROUND
        else None,
        row_times=tuple((row, max(altered, times[xid])) for row, xid in rows),
    )


def _width(size: int) -> int:
    width = 0
    while size >> (4 * width) > FULL_SAMPLE_BYTES:
        width += 1
    return width
