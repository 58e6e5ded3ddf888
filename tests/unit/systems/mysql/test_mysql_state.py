"""The role and the replication mode that a MySQL server's variables stand for."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.databases import discovery
from pytest_k8sha.systems.mysql.database_engines import MYSQL
from pytest_k8sha.systems.mysql.state import State


def server(channels=(), members=(), replicas=(), **variables):
    defaults = {"version": "8.4.3", "hostname": "orders-0", "server_uuid": "a", "read_only": "OFF"}
    durable = {"innodb_flush_log_at_trx_commit": "1", "sync_binlog": "1"}
    return State({**defaults, **durable, **variables}, channels, members, replicas)


def channel(running="Yes", **columns):
    threads = {"replica_io_running": running, "replica_sql_running": running}
    return {
        "source_host": "orders-primary.shop",
        "source_server_id": "1",
        "last_io_errno": "0",
        "last_sql_errno": "0",
        **threads,
        **columns,
    }


def group(*states, **variables):
    members = [
        {"member_id": name, "member_state": state}
        for name, state in zip("abc", states, strict=False)
    ]
    return server(members=members, group_replication_group_name="g", **variables)


def galera(size=3, options="", **variables):
    status = {"wsrep_cluster_status": "Primary", "wsrep_ready": "ON"}
    provider = {"wsrep_provider": "libgalera_smm.so", "wsrep_provider_options": options}
    return server(**{**status, **provider, "wsrep_cluster_size": str(size), **variables})


@pytest.mark.parametrize(
    ("state", "primary", "writable_replica"),
    [
        pytest.param(server(), True, False, id="standalone"),
        pytest.param(server(read_only="ON"), False, False, id="read-only without a source"),
        pytest.param(
            server([channel()], read_only="NO_LOCK_NO_ADMIN"),
            False,
            False,
            id="replica of MariaDB 12",
        ),
        pytest.param(server([channel()]), False, True, id="writable replica"),
        pytest.param(server([channel("No")]), False, True, id="stopped writable replica"),
        pytest.param(server([channel()], replicas=["3"]), False, True, id="writable relay"),
        pytest.param(
            server([channel("No")], replicas=["3"]), True, False, id="promoted without a reset"
        ),
        pytest.param(server([channel()], replicas=["1"]), True, False, id="circular"),
        pytest.param(group("ONLINE", "ONLINE", "UNREACHABLE"), True, False, id="majority"),
        pytest.param(group("ONLINE", "UNREACHABLE", "UNREACHABLE"), False, False, id="minority"),
        pytest.param(group("OFFLINE"), False, True, id="writable before it joins its group"),
        pytest.param(galera(), True, False, id="Galera"),
        pytest.param(
            galera(wsrep_cluster_status="non-Primary"), False, False, id="Galera minority"
        ),
        pytest.param(
            galera(wsrep_provider="none", wsrep_ready="OFF"), True, False, id="Galera is not loaded"
        ),
    ],
)
def test_role(state, primary, writable_replica):
    status = state.status()
    assert (status.primary, bool(status.writable_replica)) == (primary, writable_replica)


def test_the_sides_of_a_galera_split_are_different_components():
    def components(size):
        return {galera(size, wsrep_gcomm_uuid=member).status().component for member in "ab"}

    assert (len(components(1)), len(components(2))) == (2, 1)
    assert galera(2).status().component != galera(3).status().component
    assert galera(wsrep_cluster_state_uuid="a").status().component != galera().status().component


def test_a_galera_member_with_an_outdated_list_of_addresses_is_no_split():
    """The third member joined while the second waited for its snapshot."""
    second, third = (
        galera(wsrep_incoming_addresses=addresses).status() for addresses in ("a,b", "a,b,c")
    )
    assert second.component == third.component


def test_a_mariadb_replica_shares_an_identifier_only_with_its_primary():
    replica = (
        server([channel()], hostname="orders-secondary-0", server_uuid="").status().identifiers
    )
    assert replica & server(hostname="orders-primary-0", server_uuid="").status().identifiers
    assert not replica & server(hostname="carts-0", server_uuid="").status().identifiers


@pytest.mark.parametrize(
    ("version", "word"), [("5.7.44", "master"), ("10.11.6-MariaDB", "master"), ("9.1.0", "source")]
)
def test_semi_synchronous_replication_is_reported_in_the_server_s_words(version, word):
    def replication(status):
        values = {"enabled": "ON", "status": status, "timeout": "2500"}
        return server(
            version=version, **{f"rpl_semi_sync_{word}_{k}": v for k, v in values.items()}
        ).replication()

    waiting, timed_out = replication("ON"), replication("OFF")
    assert (waiting.mode, waiting.synchronous) == (
        "semi-synchronous replication that turns asynchronous after 2.5 s",
        True,
    )
    assert (timed_out.mode, timed_out.synchronous) == ("asynchronous replication", False)
    assert (
        f"rpl_semi_sync_{word}_status=OFF, rpl_semi_sync_{word}_timeout=2500" in timed_out.setting
    )
    assert f"rpl_semi_sync_{word}_timeout" in timed_out.loss_remedy


def test_two_members_have_no_failover_unless_they_ignore_the_quorum():
    assert [group("ONLINE", "ONLINE").replication().failover, galera(2).replication().failover] == [
        False,
        False,
    ]
    unsafe = galera(
        2, "evs.suspect_timeout = PT1M7.5S; pc.ignore_sb = true; pc.ignore_quorum = false"
    ).replication()
    assert (unsafe.failover, unsafe.detection) == (True, 67.5)
    assert "then remove pc.ignore_sb from" in unsafe.loss_remedy


@pytest.mark.parametrize(
    ("options", "is_named"),
    [("pc.recovery = false", True), ("pc.recovery = true", False), ("", False)],
)
def test_the_remedy_for_an_outage_names_pc_recovery_only_if_it_is_disabled(options, is_named):
    remedy = galera(3, options).replication().outage_remedy

    assert ("pc.recovery" in remedy) is is_named


def test_the_problem_of_a_replica_quotes_no_data():
    problem = server(
        [channel(last_sql_errno="1062", last_sql_error="Duplicate entry 'alice'")]
    ).problem()
    assert "error 1062" in problem
    assert "alice" not in problem


def test_a_replica_that_does_not_start_names_the_setting():
    assert "skip_slave_start=ON" in server([channel("No")], skip_slave_start="ON").problem()
    both = server([channel("No")], skip_replica_start="ON", skip_slave_start="ON")
    assert "skip_replica_start=ON" in both.problem()


def test_a_filter_is_not_a_replication_failure():
    with pytest.raises(Inconclusive, match="replicate_do_db=shop"):
        server([channel(replicate_do_db="shop")]).problem()


def test_the_server_of_a_hand_written_stateful_set_is_examined_before_its_sidecar():
    containers = [
        {
            "name": "clone",
            "image": "example.com/xtrabackup:1.0",
            "command": ["bash", "-c", "cd /var/lib/mysql"],
        },
        {"name": "db", "image": "mysql:8.0"},
        {"name": "logs", "image": "percona/percona-server-mongodb:7"},
    ]
    candidates = discovery._candidates(MYSQL, {"spec": {"containers": containers}}, None)
    assert [container["name"] for container in candidates] == ["db", "clone"]
