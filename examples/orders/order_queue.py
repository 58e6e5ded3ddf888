"""A client of the queue of orders in NATS JetStream, for the tests."""

import asyncio
import json
from contextlib import asynccontextmanager

import nats

FAIL_FAST = {"allow_reconnect": False, "max_reconnect_attempts": 1, "reconnect_time_wait": 0}


@asynccontextmanager
async def jetstream(cluster):
    """Connects to a ready member through the Service, as a client outside the cluster does."""
    url = f"nats://{cluster.address('service/broker')}"
    async with await nats.connect(url, **FAIL_FAST) as client:
        yield client.jetstream(timeout=3)


def install(cluster):
    cluster.apply("broker.yaml")
    cluster.wait("statefulset/broker")
    asyncio.run(create(cluster))


async def create(cluster):
    async with jetstream(cluster) as broker:
        await broker.add_stream(name="orders", retention="workqueue", num_replicas=3)
        await broker.add_consumer("orders", durable_name="shipping", ack_wait=5)


async def publish(cluster, key, value):
    """Returns when the broker has acknowledged the message."""
    async with jetstream(cluster) as broker:
        await broker.publish("orders", json.dumps([key, value]).encode())


async def consume(cluster):
    """Takes messages out of the queue, and returns their keys and values."""
    async with jetstream(cluster) as broker:
        subscription = await broker.pull_subscribe_bind("shipping", "orders")
        try:
            messages = await subscription.fetch(500, timeout=2)
        except TimeoutError:  # the queue is empty
            return []

        for message in messages:
            await message.ack()
        return [json.loads(message.data) for message in messages]


async def leader(cluster):
    """Returns the name of the pod that leads the stream."""
    async with jetstream(cluster) as broker:
        stream = await broker.stream_info("orders")
        return stream.cluster.leader
