"""The call proxy in a thread, in front of a server on the loopback interface."""

import asyncio
import threading

import pytest

from pytest_k8sha.core.wait import eventually
from pytest_k8sha.faults.calls.agent.calls import Caller, Fault
from pytest_k8sha.faults.calls.agent.connection import Connection


class Proxied:
    def __init__(self, loop, port):
        self.caller, self._destination = Caller(), ("127.0.0.1", port)
        starting = asyncio.start_server(self._serve, "127.0.0.1", 0)
        self.server = asyncio.run_coroutine_threadsafe(starting, loop).result(10)
        self.address = self.server.sockets[0].getsockname()

    async def _serve(self, *client):
        await Connection(self.caller, self._destination, client).run(
            lambda: asyncio.open_connection(*self._destination)
        )

    def inject(self, action, **values):
        self.caller.faults = [Fault(action, action, [self._destination], **values)]

    def undo(self):
        self.caller.faults = []

    def expect(self, *outcomes):
        def seen():
            return [f"{call.fault} {call.outcome}".strip() for call in self.caller.calls]

        eventually(seen, accept=list(outcomes).__eq__, timeout=10)


@pytest.fixture
def proxy():
    loop, proxies = asyncio.new_event_loop(), []
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    yield lambda port: proxies.append(Proxied(loop, port)) or proxies[-1]

    async def close():
        for proxied in proxies:
            proxied.server.close()
        await asyncio.sleep(0.05)
        for task in asyncio.all_tasks() - {asyncio.current_task()}:
            task.cancel()
        await asyncio.sleep(0.01)

    asyncio.run_coroutine_threadsafe(close(), loop).result(10)
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()
