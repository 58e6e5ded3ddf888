"""A web shop in two clusters that only answers GET, with its proxy and its failover mechanism, on one local server."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from tests.beside import served


@dataclass
class Shop:
    folder: Path
    url: str = ""
    page: str = "<h1>Shop</h1> served by {}"
    header: str = ""
    put: int = 501
    active: str = "east"
    """What the mechanism reports."""
    routes: tuple[str, ...] = ()
    """The members that get the requests in turn, whatever the mechanism reports."""
    tolerated: int = 3
    """Failed requests until the mechanism fails over."""
    lost: bool = False
    methods: Counter[str] = field(default_factory=Counter)

    def answer(self, request: Request) -> Response:
        self.methods[request.method] += 1
        match request.method, request.path.strip("/").split("/"):
            case "PUT" | "DELETE", _:
                return Response(self.put)
            case "POST", ["switch", member]:
                self.active = member
            case "POST", [action]:
                self.lost = action == "lose"
            case "GET", ["members", member]:
                return self._page(member)
            case "GET", ["shop", *_]:
                self.routes = (*self.routes[1:], *self.routes[:1])
                response = self._page(self.routes[0] if self.routes else self.active)
                if response.status != 200:
                    self.tolerated -= 1
                    if self.tolerated == 0:
                        self.active, self.routes = "west", ()
                return response
        return Response(body=self.active)

    def _page(self, member: str) -> Response:
        if self.lost and member == "east":
            return Response(502)
        return Response(
            body=self.page.format(member), headers={self.header: member} if self.header else {}
        )

    def plan(self, objectives: dict[str, str] | None = None, **service: Any) -> Path:
        url, path = self.url, self.folder / "plain.yaml"
        loss = {"lose": f"{url}/lose", "restore": f"{url}/restore", "shows": f"{url}/members/east"}
        orders = {
            "status": "status",
            "switch": "switch/${to}",
            "drain": "switch/west",
            "failback": "switch/east",
        }
        plan = {
            "service": {"url": f"{url}/shop", "timeout": "10s", **service},
            "members": {
                "east": {"priority": 1, "url": f"{url}/members/east", "workload": loss},
                "west": {"priority": 2, "url": f"{url}/members/west"},
            },
            "objectives": objectives or {},
            "mechanism": {"orders": {name: f"{url}/{order}" for name, order in orders.items()}},
        }
        path.write_text(json.dumps(plan))
        return path


@contextmanager
def plain_shop(folder: Path) -> Iterator[Shop]:
    shop = Shop(folder)
    with served(Server("127.0.0.1:0", shop.answer)) as server:
        shop.url = f"http://127.0.0.1:{server.server_port}"
        yield shop
