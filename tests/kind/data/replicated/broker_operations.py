"""What clients do with the broker, besides the queue of the example."""

import asyncio

from order_queue import jetstream, leader, publish


async def order(cluster):
    await publish(cluster, "tea", "1")


async def set_price(cluster):
    async with jetstream(cluster) as broker:
        prices = await broker.key_value("prices")
        await prices.put("tea", b"3")


async def get_price(cluster):
    async with jetstream(cluster) as broker:
        prices = await broker.key_value("prices")
        await prices.get("tea")


async def count_waiting_orders(cluster):
    async with jetstream(cluster) as broker:
        await broker.consumer_info("orders", "shipping")


async def list_streams(cluster):
    async with jetstream(cluster) as broker:
        await broker.streams_info()


OPERATIONS = [order, set_price, get_price, count_waiting_orders, list_streams, leader]


def create_buckets(cluster):
    async def create():
        async with jetstream(cluster) as broker:
            prices = await broker.create_key_value(bucket="prices", replicas=3)
            await prices.put("tea", b"3")

    asyncio.run(create())
