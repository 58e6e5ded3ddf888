"""Restores RDB files, and digests the keys of a server. Each logical database is a table, and each key a row."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from itertools import pairwise
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.disaster_recovery.backup.databases.dump_restore import (
    INCOMPLETE,
    UNSUPPORTED,
    DumpScripts,
    Table,
    sample_width,
)
from pytest_k8sha.extension import nonce

if TYPE_CHECKING:
    from pytest_k8sha.systems.redis.session import RedisSession

_FIND = f"""
file=$DUMP
[ -f "$file" ] || file=$(find "$DUMP" -type f -name '*.rdb' ! -name '*.base.rdb' ! -name 'temp-*')
[ -f "$file" ] || exit {UNSUPPORTED}
"""
"""An archive of the data directory may also hold the base of an append-only file, and an unfinished snapshot."""

_INSPECT = rf"""{_FIND}
hex() {{ od -An -v -tx1 | tr -d ' \n'; }}
case $(head -c 5 "$file") in REDIS | VALKE) ;; *) exit {UNSUPPORTED} ;; esac
case $(tail -c 9 "$file" | hex) in ff*) ;; *) exit {INCOMPLETE} ;; esac
time=$(head -c 200 "$file" | hex | sed -n 's/.*056374696d65c2\(..\)\(..\)\(..\)\(..\).*/\4\3\2\1/p')
[ -z "$time" ] || echo "taken=$((0x$time))"
"""
"""A file ends with the byte ff and a checksum, which the server verifies. Its header has the field ``ctime``."""

_LOAD = f"""{_FIND}
server=$(command -v valkey-server || command -v redis-server) || exit 127
cli=$(command -v valkey-cli || command -v redis-cli) || exit 127
mv "$file" restored.rdb || exit
"$server" --bind 127.0.0.1 --port 6379 --dir "$HOME" --dbfilename restored.rdb --save '' --appendonly no "$@" &
until [ "$("$cli" -h 127.0.0.1 -p 6379 PING 2> /dev/null)" = PONG ]; do
  kill -0 $! 2> /dev/null || {{ wait $!; exit; }}
  sleep 0.2
done
"""

_ERROR = (
    r"(Wrong RDB checksum|Short read or OOM|Unexpected EOF|Can't handle RDB format version \d+|Wrong signature"
    r"|Internal error in RDB reading|module data I can't load|no matching module type)"
)

_DIGEST = """
redis.call('SELECT', ARGV[1])
local function content(key)
  local kind = redis.call('TYPE', key).ok
  local size = ({string='STRLEN', list='LLEN', set='SCARD', hash='HLEN', zset='ZCARD', stream='XLEN'})[kind]
  local parts = {}
  size = size and redis.call(size, key) or 0
  if kind == 'string' then parts = {redis.call('GETRANGE', key, 0, 16383)}
  elseif kind == 'list' then parts = redis.call('LRANGE', key, 0, 99)
  elseif kind == 'zset' then parts = redis.call('ZRANGE', key, 0, 99, 'WITHSCORES')
  elseif kind == 'set' and size <= 100 then parts = redis.call('SMEMBERS', key) table.sort(parts)
  elseif kind == 'hash' and size <= 100 then
    local flat = redis.call('HGETALL', key)
    for i = 1, #flat, 2 do parts[#parts + 1] = redis.sha1hex(flat[i]) .. redis.sha1hex(flat[i + 1]) end
    table.sort(parts)
  end
  return redis.sha1hex(key .. ' ' .. kind .. ' ' .. size .. ' ' .. table.concat(parts, ' '))
end
local page, zeros = redis.call('SCAN', ARGV[2], 'COUNT', 1000), string.rep('0', ARGV[3])
local reply = {page[1], 0, 0, redis.call('TIME')[1]}
for _, key in ipairs(page[2]) do
  if key:sub(1, 6) ~= 'k8sha_' then
    local hash = redis.sha1hex(key):sub(1, 16)
    reply[2], reply[3] = reply[2] + 1, reply[3] + tonumber(hash:sub(1, 8), 16)
    if hash:sub(17 - #zeros) == zeros then
      local idle = redis.pcall('OBJECT', 'IDLETIME', key)
      if type(idle) ~= 'number' or redis.call('OBJECT', 'REFCOUNT', key) ~= 1 then idle = -1 end
      reply[#reply + 1] = table.concat({hash, content(key), redis.call('PTTL', key) == -1 and 0 or 1, idle}, ' ')
    end
  end
end
return reply
"""
"""Digests one page of keys in the server, so that no name or value leaves it. It reads only the values of sampled keys,
and only the start of large ones, because the server is blocked meanwhile. A shared value has no idle time."""


def scripts(source: RedisSession) -> DumpScripts:
    """Returns scripts for a scratch server with the modules and the number of databases of the source."""
    options = ["--databases", source.setting("databases") or "1024"]
    for name, path in pairwise(source.optional("MODULE LIST")):
        if name == "path" and path.startswith("/"):
            options += ["--loadmodule", path]
    return DumpScripts(inspect=_INSPECT, start="", load=f"set -- {commands.join(options)}\n{_LOAD}", error=_ERROR)


def digests(session: RedisSession, database: str, like: Mapping[str, Table]) -> dict[str, Table]:
    """Returns the digest of each logical database that has keys, or only of ``database``, such as 0 or db0."""
    session.optional("CLIENT NO-TOUCH ON")  # keeps the order of evictions, on servers that support it
    tables = {}
    for name, value in session.info().items():
        counts = re.match(r"keys=(\d+),expires=(\d+)", value)
        if counts and name.startswith("db") and database in {"", name, name[2:]}:
            width = like[name].width if name in like else sample_width(int(counts[1]))
            tables[name] = _digest(session, int(name[2:]), width, has_expiring_keys=counts[2] != "0")
    return {name: table for name, table in tables.items() if table.rows}


def _digest(session: RedisSession, database: int, width: int, *, has_expiring_keys: bool) -> Table:
    """A key has existed for at least its idle time. Its value may be newer, since a write during a snapshot does not
    reset that time. A key that expires is never expected in a dump: each digest gives it another writer."""
    cursor, rows, total, writer = "0", 0, 0, nonce("expires")
    sample, times = {}, {}
    while True:
        cursor, count, hashes, now, *keys = session.values(f"EVAL {json.dumps(_DIGEST)} 0 {database} {cursor} {width}")
        rows, total = rows + int(count), total + int(hashes)
        for key, content, expires, idle in map(str.split, keys):
            total += int(content, 16)
            sample[key] = f"{key}:{writer if expires == '1' else content}"
            if expires == "0" and idle != "-1":
                times[key] = float(int(now) - int(idle) + 2)  # both are rounded down
        if cursor == "0":
            break
    writers = writer if has_expiring_keys else ""
    return Table(rows, f"{total:x}", writers, tuple(sorted(sample.values())), width, row_times=tuple(times.items()))
