"""A queue with members in two clusters stays writable while one cluster is cut off."""

import asyncio

import pytest
from order_queue import consume, create, publish

pytestmark = [pytest.mark.k8sha_clusters(2), pytest.mark.k8sha_impact("disrupt")]

BROKER = "statefulset/broker"
IN_EAST = 2


def test_a_cluster_is_cut_off(fleet):
    east, west = fleet["east"], fleet["west"]
    east.connect(west)
    east.apply("stretched-broker.yaml", site="east", members=IN_EAST, seed="seed:6222")
    seed = east.address("service/seed")
    west.apply("stretched-broker.yaml", site="west", members=3 - IN_EAST, seed=seed)
    east.wait(BROKER)
    west.wait(BROKER)
    asyncio.run(create(east))

    writes = east.writes(
        publish, consume, consumes=True, allow=["duplicates"], objective="recovery <= 30s", rate=5
    )
    with writes, west.partitioned(peer=east):
        pass
