"""The call proxy in a thread, in front of a server on the loopback interface."""

import asyncio
import threading
from contextlib import suppress
from functools import partial
from http.server import ThreadingHTTPServer

import pytest

from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.calls.agent import relay
from pytest_k8sha.experiments.calls.agent.calls import Caller, Fault, number
from pytest_k8sha.experiments.calls.agent.connection import relay_connection
from pytest_k8sha.experiments.calls.fault import CallFault
from pytest_k8sha.experiments.calls.proxy import agent_settings


class HttpServer(ThreadingHTTPServer):
    def finish_request(self, request, client_address):
        with suppress(ConnectionError):  # faults reset connections
            super().finish_request(request, client_address)


class Proxied:
    def __init__(self, loop, port):
        self.caller, self._destination = Caller(), ("127.0.0.1", port)
        starting = asyncio.start_server(self._serve, "127.0.0.1", 0)
        self.server = asyncio.run_coroutine_threadsafe(starting, loop).result(60)
        self.address = self.server.sockets[0].getsockname()

    async def _serve(self, *client):
        connect = partial(asyncio.open_connection, *self._destination)
        await relay_connection(self.caller, self._destination, client, connect)

    def inject(self, *lines, limit=0.0):
        """Injects faults, each written without its caller and target, and named by its action."""
        faults = []
        for line in lines:
            fault = CallFault.parse(f"web -> api {line}")
            settings = agent_settings(fault, limit) | {"name": fault.action}
            faults.append(Fault(addresses=[self._destination], injection=number(), **settings))
        self.caller.set_faults(faults)

    def undo(self):
        self.caller.set_faults([])

    def expect(self, *outcomes):
        def seen():
            return [f"{call.fault} {call.outcome}".strip() for call in self.caller.calls]

        eventually(seen, accept=list(outcomes).__eq__, timeout=60)


@pytest.fixture
def proxy(monkeypatch):
    monkeypatch.setattr(relay, "RESPONSE_TIMEOUT", 60)  # a large response is slow on a busy machine

    loop, proxies = asyncio.new_event_loop(), []
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    yield lambda port: proxies.append(Proxied(loop, port)) or proxies[-1]

    async def close():
        for proxied in proxies:
            proxied.server.close()
        await asyncio.sleep(0.05)
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await asyncio.sleep(0.01)

    asyncio.run_coroutine_threadsafe(close(), loop).result(60)
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


@pytest.fixture
def serve(proxy):
    servers = []

    def start(handler):
        servers.append(server := HttpServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        return proxy(server.server_port)

    yield start
    for server in servers:
        server.shutdown()
        server.server_close()
