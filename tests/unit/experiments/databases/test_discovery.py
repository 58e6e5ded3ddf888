"""Databases are found by their processes, and grouped by their controller and by what the servers report."""

from __future__ import annotations

from dataclasses import replace

import pytest
from pydantic import ValidationError

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.experiments.databases import discovery
from pytest_k8sha.experiments.databases.engine import Login
from pytest_k8sha.experiments.databases.named import NamedDatabase
from pytest_k8sha.systems.postgres.database import ENGINE
from tests.unit.experiments.databases.fakes import Member, World, primary, replica


@pytest.fixture
def world(monkeypatch):
    return World(monkeypatch)


def members(databases):
    return {str(database): database.members() for database in databases}


def named(**fields):
    return NamedDatabase.model_construct(engine="Toy", namespace="shop", name="orders", **fields)


def test_two_stateful_sets_that_replicate_are_one_database(world):
    world.pod("orders-primary-0", primary("a"))
    world.pod("orders-read-0", replica("a"))
    world.pod("cart-0", primary("b"))
    assert members(world.discover()) == {
        "Toy shop/cart": ["cart-0"],
        "Toy shop/orders": ["orders-primary-0", "orders-read-0"],
    }


def test_independent_servers_of_one_stateful_set_are_one_database_with_two_primaries(world):
    world.pod("orders-0", primary("a"))
    world.pod("orders-1", primary("b"))
    [database] = world.discover()
    assert database.primaries() == ["orders-0", "orders-1"]


def test_each_shard_is_a_database(world):
    for number, member in enumerate([primary(shard="1"), primary(shard="2"), replica(shard="1")]):
        world.pod(f"cart-{number}", member)
    assert members(world.discover()) == {
        "Toy shop/cart, shard 1": ["cart-0", "cart-2"],
        "Toy shop/cart, shard 2": ["cart-1"],
    }


def test_primaries_that_agree_on_each_write_count_as_one(world):
    for number, component in enumerate("aab"):
        world.pod(f"orders-{number}", primary(component=component))
    assert world.discover()[0].primaries() == ["orders-0", "orders-2"]


def test_clients_jobs_and_voters_are_not_members(world):
    world.pod("orders-0", primary("a"))
    world.pod("exporter-0", image="toy-exporter:1", processes=["exporter"])
    world.pod("backup-0", primary("a"), owner="Job")
    world.pod("arbiter-0", replica("a", holds_data=False))
    [database] = world.discover()
    assert (database.members(), database.managers()) == (["orders-0"], ["arbiter-0"])


@pytest.mark.parametrize("processes", [["toyd"], []], ids=["wrong password", "not running"])
def test_a_server_that_does_not_respond_is_found_and_cannot_pass(world, processes):
    world.pod("orders-0", Member(None), processes=processes)
    [database] = world.discover()
    with pytest.raises(Inconclusive, match="wrong password"):
        database.primaries()


def test_the_plan_names_a_database_that_discovery_misses(world):
    world.pod("store-0", primary(), image="internal/store:1")
    assert world.discover() == []
    [database] = world.discover(
        named(selector={"app": "store"}, user="admin", password_env="SECRET", rpo=5.0)
    )
    assert (str(database), database.members(), database.rpo) == (
        "Toy shop/orders",
        ["store-0"],
        5.0,
    )
    assert world.logins[-1] == Login("admin", "SECRET")


def test_a_named_database_is_not_found_twice(world):
    world.pod("store-0", primary())
    assert members(world.discover(named(selector={"app": "store"}))) == {
        "Toy shop/orders": ["store-0"]
    }


def test_a_named_database_without_pods_is_still_reported(world):
    assert members(world.discover(named(selector={"app": "misspelt"}))) == {"Toy shop/orders": []}


@pytest.mark.parametrize(
    "field", [{"engine": "Oracle"}, {"password_env": "A; reboot"}, {"selector": {}}]
)
def test_an_invalid_entry_is_refused(field, world, monkeypatch):
    monkeypatch.setattr("pytest_k8sha.experiments.databases.named.DATABASE_ENGINES", [world.engine])
    valid = {"engine": "toy", "namespace": "shop", "name": "orders", "selector": {"app": "orders"}}
    assert NamedDatabase(**valid).engine == "Toy"
    with pytest.raises(ValidationError):
        NamedDatabase(**valid | field)


def test_the_login_script_reads_variables_and_files_as_text(tmp_path):
    (tmp_path / "password").write_text("from a file $(false)\n")
    environment = {
        "PATH": "/usr/bin:/bin",
        "B_FILE": str(tmp_path / "password"),
        "OWN": "it's `mine`",
    }
    script = 'printf "%s|" "$login_user" "$login_password" "$(first_of A B OWN)" "$1"'
    printed = processes.run(
        Login("a; b", "OWN").shell(script, "x y"), env=environment, timeout=10
    ).stdout
    assert printed == "a; b|it's `mine`|from a file $(false)|x y|"


def test_the_other_shards_of_a_cluster_take_part_in_a_failover(world):
    world.pod("cart-0", primary("cart", shard="1"))
    world.pod("cart-1", primary("cart", shard="2"))
    world.pod("stock-0", primary("stock", shard="3"))
    assert [database.managers() for database in world.discover()] == [["cart-1"], ["cart-0"], []]


def test_a_shard_member_that_does_not_respond_does_not_join_the_shards(world):
    for number, member in enumerate([primary(shard="1"), primary(shard="2"), Member(None)]):
        world.pod(f"cart-{number}", member)
    assert members(world.discover())["Toy shop/cart"] == ["cart-2"]


def test_waiting_for_replicas_is_refused_for_a_product_that_would_ignore_it(world, monkeypatch):
    monkeypatch.setattr("pytest_k8sha.experiments.databases.named.DATABASE_ENGINES", [world.engine])
    with pytest.raises(ValidationError, match="wait_for_replicas does not apply to Toy"):
        NamedDatabase(
            engine="toy", namespace="shop", name="a", selector={"app": "a"}, wait_for_replicas=1
        )


def test_the_processes_of_a_container_are_listed_once_for_all_engines(world, monkeypatch):
    listed = []
    fork = replace(world.engine, name="Fork", programs=frozenset({"forkd"}))
    monkeypatch.setattr(discovery, "DATABASE_ENGINES", [fork, world.engine])
    monkeypatch.setattr(
        discovery, "_processes", lambda server: listed.append(server.pod) or frozenset({"toyd"})
    )
    world.pod("orders-0", primary())
    assert (members(world.discover()), listed) == ({"Toy shop/orders": ["orders-0"]}, ["orders-0"])


@pytest.mark.parametrize("witness", [primary("its own"), Member(None)], ids=["running", "silent"])
def test_a_witness_of_repmgr_is_a_voter(world, monkeypatch, witness):
    monkeypatch.setattr(
        discovery, "DATABASE_ENGINES", [replace(world.engine, is_voter=ENGINE.is_voter)]
    )
    pods = [
        world.pod("pg-0", primary("a")),
        world.pod("pg-1", replica("a")),
        world.pod("pg-witness-0", witness),
    ]
    for pod, node_type in zip(pods, ["data", "data", "witness"], strict=True):
        pod["spec"]["containers"][0]["env"] = [{"name": "REPMGR_NODE_TYPE", "value": node_type}]
    [database] = world.discover()
    assert (database.members(), database.managers()) == (["pg-0", "pg-1"], ["pg-witness-0"])


def test_a_database_in_the_plan_keeps_the_voters_that_its_selector_leaves_out(world):
    world.pod("orders-0", primary())
    world.pod("watchers-0", replica(holds_data=False))
    entry = NamedDatabase.model_construct(
        engine="Toy", namespace="shop", name="orders", selector={"app": "orders"}
    )
    assert [database.managers() for database in world.discover(entry)] == [["watchers-0"]]
