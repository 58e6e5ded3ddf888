"""The replies of Redis and Valkey are parsed, and a write counts as acknowledged only as it would for the client."""

from __future__ import annotations

import os
from types import SimpleNamespace

import pytest

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.experiments.databases import discovery
from pytest_k8sha.experiments.databases.engine import Login, Server, Status
from pytest_k8sha.experiments.writes.data_loss.stores import SqlRefused
from pytest_k8sha.experiments.writes.data_loss.writes import Record
from pytest_k8sha.systems.redis.client import LOGIN, parse_reply, password_sources
from pytest_k8sha.systems.redis.database import DATABASE_ENGINES, RedisDatabase, _monitored
from pytest_k8sha.systems.redis.session import RedisSession, Shard
from tests.platforms import linux_scripts

pytestmark = linux_scripts

PRIMARY = "role:master\nmaster_replid:r1\nslave0:ip=10.0.0.2,state=online\nslave1:ip=10.0.0.3,state=wait_bgsave"
REPLICA = "role:slave\nmaster_replid:r1\nmaster_host:carts-0\nmaster_port:6379\n"


class Scripted(RedisSession):
    """Answers a command with the client's output for the first key that it starts with."""

    def __init__(self, replies, wait=0):
        super().__init__(Server(SimpleNamespace(client=None), "shop", "carts-0", "redis"), 5, wait)
        self.replies, self.sent = {"INFO": PRIMARY} | replies, []

    def __call__(self, statement):
        self.sent.append(statement.split()[0])
        reply = next(
            (text for key, text in self.replies.items() if statement.startswith(key)),
            'ERROR,"ERR unknown"',
        )
        return parse_reply(statement, reply.split("\n") if reply is not None else [])


@pytest.mark.parametrize(
    ("line", "row"),
    [
        ("", ()),
        ("3", ("3",)),
        ('"save",""', ("save", "")),
        (r'"a,\"b\"\xff\\",7', ('a,"b"\xff\\', "7")),
    ],
)
def test_a_reply_is_one_row(line, row):
    assert parse_reply("GET key", [line]) == [row]


@pytest.mark.parametrize(
    ("command", "line"),
    [("INFO", "NOPERM no permission"), ("GET a", 'ERROR,"NOPERM no permission"')],
)
def test_an_error_reply_is_a_refusal(command, line):
    with pytest.raises(SqlRefused, match="NOPERM"):
        parse_reply(command, [line])


@pytest.mark.parametrize(
    "error", ["READONLY You can't write", "MOVED 0 10.0.0.1:6379", "NOREPLICAS Not enough"]
)
def test_a_refused_write_is_not_followed_by_wait(error):
    session = Scripted({"RPUSH": f'ERROR,"{error}"', "WAIT": "2"}, wait=1)
    with pytest.raises(SqlRefused):
        session.write("t", 0, b"x")
    assert "WAIT" not in session.sent


@pytest.mark.parametrize(
    "replies",
    [
        {"RPUSH": None},
        {"RPUSH": "4\n5"},
        {"WAIT": "0"},
        {"WAIT": None},
        {"WAIT": 'ERROR,"UNBLOCKED role changed"'},
    ],
    ids=["no reply", "a stale reply", "no replica", "no reply to WAIT", "demoted during WAIT"],
)
def test_a_write_that_may_have_been_applied_is_neither_acknowledged_nor_refused(replies):
    with pytest.raises(Inconclusive):
        Scripted({"RPUSH": "1", "WAIT": "1"} | replies, wait=1).write("t", 0, b"x")


@pytest.mark.parametrize(("wait", "sent"), [(0, ["INFO", "RPUSH"]), (1, ["INFO", "RPUSH", "WAIT"])])
def test_wait_is_sent_only_if_the_application_sends_it(wait, sent):
    session = Scripted({"RPUSH": "1", "WAIT": "1"}, wait)
    session.write("t", 0, b"x")
    assert session.sent == sent


def test_records_are_read_back():
    assert Scripted({"LRANGE": '"0:6869","2:"'}).read("t") == [Record(0, b"hi"), Record(2, b"")]


@pytest.mark.parametrize(("wait", "synchronous"), [(0, False), (1, True), (2, False)])
def test_min_replicas_to_write_does_not_make_replication_synchronous(wait, synchronous):
    replication = Scripted(
        {"CONFIG GET min-replicas-to-write": '"min-replicas-to-write","1"'}, wait
    ).replication()
    assert replication.synchronous is synchronous
    assert "min-replicas-to-write 1" in replication.setting


@pytest.mark.parametrize(
    ("reply", "failover"), [('"hello",3', True), ('"hello",0', None), ('ERROR,"NOPERM"', None)]
)
def test_subscribed_sentinels_show_that_there_is_a_failover(reply, failover):
    assert Scripted({"PUBSUB": reply}).replication().failover is failover


def test_a_sentinel_holds_no_data():
    assert not Scripted({"INFO": "redis_mode:sentinel\nsentinel_masters:1"}).status().holds_data


@pytest.mark.parametrize(("read_only", "is_reported"), [(0, True), (1, False)])
def test_a_writable_replica_is_reported(read_only, is_reported):
    status = Scripted({"INFO": f"{REPLICA}slave_read_only:{read_only}"}).status()
    assert (status.primary, "replica-read-only" in status.writable_replica) == (False, is_reported)


def test_a_replica_says_how_long_its_link_has_been_down():
    session = Scripted(
        {"INFO": f"{REPLICA}master_link_status:down\nmaster_link_down_since_seconds:40"}
    )
    assert "carts-0:6379 has been down for 40 s" in session.replication_problem()


def nodes(myself):
    lines = {
        "a": "master - 0 0 1 connected 12182-12200 13000 [5-<-b]",
        "b": "master - 0 0 2 connected 0-12181",
        "c": "slave a 0 0 1 connected",
        "d": "master - 0 0 0 connected",
    }
    return [
        f"{name} 10.0.0.1:6379@16379 {'myself,' * (name == myself)}{rest}"
        for name, rest in lines.items()
    ]


def test_a_replica_has_the_shard_of_its_primary():
    assert [Shard.parse(nodes(name)).slots for name in "abcd"] == [
        "12182-12200",
        "0-12181",
        "12182-12200",
        "",
    ]


def test_a_node_without_slots_is_not_a_database():
    assert (
        not Scripted({"INFO": "role:master\ncluster_enabled:1", "CLUSTER": "\n".join(nodes("d"))})
        .status()
        .holds_data
    )


def test_a_key_hashes_to_the_first_slot_of_its_shard():
    """CLUSTER KEYSLOT 3560 returns 0."""
    assert Shard.parse(nodes("b")).key("k8sha_t") == "k8sha_t{3560}"


def test_the_timeout_is_that_of_the_right_primary():
    masters = ["name", "a", "runid", "r1", "down-after-milliseconds", "5000"]
    masters += ["name", "runid", "runid", "r2", "down-after-milliseconds", "60000"]
    primaries = [_monitored(masters, run_id) for run_id in ("r1", "r2", "r3")]
    assert [one.get("down-after-milliseconds") for one in primaries] == ["5000", "60000", None]


CLAIM, TEMPORARY = (
    [{"name": "data", "persistentVolumeClaim": {}}],
    [{"name": "data", "emptyDir": {}}],
)


@pytest.mark.parametrize(
    ("volumes", "save", "members", "named", "is_cache"),
    [
        (TEMPORARY, "3600 1", 1, False, True),
        (CLAIM, "", 1, False, True),
        (CLAIM, "3600 1", 1, False, False),
        (TEMPORARY, "", 2, False, False),
        (TEMPORARY, "", 1, True, False),
    ],
)
def test_only_an_unnamed_single_server_without_persistence_is_a_cache(
    volumes, save, members, named, is_cache
):
    class Database(RedisDatabase):
        def pods(self):
            return [{"metadata": {"name": "cache"}, "spec": {"volumes": volumes}}] * members

        def session(self, *_):
            return Scripted(
                {
                    "CONFIG GET save": f'"save","{save}"',
                    "CONFIG GET appendonly": '"appendonly","no"',
                }
            )

    assert (
        bool(Database(None, DATABASE_ENGINES[0], "shop", "cache", {}, in_plan=named).exemption())
        is is_cache
    )


@pytest.mark.parametrize(
    ("image", "engines"),
    [
        ("redis:7.0", ["Redis"]),
        ("docker.io/bitnami/redis-cluster:7.2", ["Redis"]),
        ("valkey/valkey:9", ["Valkey"]),
        ("oliver006/redis_exporter:v1", []),
    ],
)
def test_server_images_are_recognized(image, engines):
    container = {"name": "main", "image": image}
    assert all(
        discovery._is_candidate(engine, container, has_claim=False) for engine in DATABASE_ENGINES
    )
    assert [
        engine.name for engine in DATABASE_ENGINES if discovery.has_server_image(engine, container)
    ] == engines


@pytest.mark.parametrize(
    ("command", "line", "password"),
    [
        (["redis-server", "{}/own/main.cfg"], "requirepass plain", "plain"),
        (
            ["sh", "-c", "sleep 1\nexec valkey-server '{}/own/main.cfg' --port 1"],
            'requirepass "a \\"b"',
            'a "b',
        ),
        (["redis-server", "{}/own/main.cfg"], "\trequirepass 'a $b' \r", "a $b"),
        (["redis-server", "{}/own/main.cfg"], "include {}/secret", "included"),
        (["redis-server", "--requirepass", "$(MINE)"], "", "from a variable"),
        (["/start.sh"], "", "mounted"),
    ],
)
def test_the_password_comes_from_what_the_server_was_started_with(
    command, line, password, tmp_path
):
    files = {
        "own/main.cfg": line,
        "secret": "requirepass included",
        "volume/any.conf": "requirepass mounted",
    }
    for name, text in {**files, "redis-cli": "#!/bin/sh\necho '# Server'"}.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(f"{text.format(tmp_path)}\n")
    (tmp_path / "redis-cli").chmod(0o755)
    container = {
        "command": [word.format(tmp_path) for word in command],
        "volumeMounts": [{"mountPath": "volume"}],
    }
    variable, paths = password_sources(container)
    # This machine's own.
    paths = " ".join(path for path in paths.split() if not path.startswith(("/etc", "/usr")))
    script = Login().shell(f'{LOGIN}printf %s "$REDISCLI_AUTH"', variable, paths)
    environment = {"PATH": f"{tmp_path}:{os.defpath}", "MINE": "from a variable"}
    assert processes.run(script, env=environment, cwd=tmp_path, timeout=60).stdout == password


def test_a_password_in_the_command_is_not_sent_to_the_api_server():
    assert "hunter2" not in "".join(
        password_sources({"args": ["redis-server", "--requirepass", "hunter2"]})
    )


@pytest.mark.parametrize(
    ("container", "is_sentinel"),
    [
        (
            {
                "command": [
                    "sh",
                    "-c",
                    "until redis-cli ping; do sleep 1; done\nexec redis-sentinel /tmp/s.conf",
                ]
            },
            True,
        ),
        ({"command": ["/usr/bin/valkey-server"], "args": ["/etc/s.conf", "--sentinel"]}, True),
        ({"image": "example.test/redis-sentinel:7"}, True),
        ({"command": ["sh", "-c", "redis-cli -h redis-sentinel ping; exec /run.sh"]}, False),
        ({"command": ["sh", "-c", "redis-sentinel /s.conf --daemonize yes\nredis-server"]}, False),
        ({"image": "redis:7"}, False),
    ],
)
def test_a_sentinel_that_has_not_started_is_not_a_database(container, is_sentinel):
    is_voter = DATABASE_ENGINES[0].is_voter
    assert (is_voter(container, None), is_voter(container, Status(primary=True))) == (
        is_sentinel,
        False,
    )


@pytest.mark.parametrize(
    ("replicas", "others", "can_fail_over"), [(2, 1, True), (1, 2, False), (2, 0, False)]
)
def test_sentinels_must_have_found_the_replicas_and_each_other(replicas, others, can_fail_over):
    cluster = SimpleNamespace(resource=lambda *_: SimpleNamespace(list=lambda _: []))
    database = RedisDatabase(cluster, DATABASE_ENGINES[0], "shop", "carts", {})
    database.members = lambda: ["carts-0", "carts-1", "carts-2"]
    database._sentinels = lambda: [
        ("s-0", {"num-slaves": replicas, "num-other-sentinels": others, "quorum": 2})
    ]
    assert (not database.failover_problem()) is can_fail_over
