"""Members of the example service that do something wrong: ``python -m … [WORD…] SETTINGS.json``."""

from __future__ import annotations

import json
import sys
from collections import deque
from dataclasses import replace
from pathlib import Path
from typing import Any

from pytest_k8sha.core import clock
from pytest_k8sha.experiments.failover.http_server import Request, Response
from pytest_k8sha.systems.haproxy.example.service import ConfigMapRecords, Service, serve
from pytest_k8sha.systems.haproxy.example.settings import Settings

MORE = 2.0
"""Seconds."""


class MemoryRecords(ConfigMapRecords):
    """Records that cost the API server one read a second, and are lost with it all the same."""

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        self._texts: dict[str, str] = {}
        self._checked = clock.Deadline(0)

    def well(self) -> None:
        if self._checked.passed:
            super().well()
            self._checked = clock.Deadline(1.0)

    def put(self, name: str, text: str) -> None:
        self.well()
        self._texts[name] = text

    def get(self, name: str) -> str | None:
        self.well()
        return self._texts.get(name)

    def all(self, book: str = "") -> dict[str, str]:
        self.well()
        return {
            name: text
            for name, text in dict(self._texts).items()
            if book in {"", name.rpartition("-")[0]}
        }

    def drop(self, name: str) -> None:
        self._texts.pop(name, None)

    def clear(self, book: str) -> None:
        for name in self.all(book):
            self.drop(name)


class TwoWriters(Service):
    """Goes on writing until two seconds after the first word of the next writer: a moment more does no harm."""

    heard = 0, 0.0
    """The latest term of another writer, and when its first word came."""

    def _copy(self, asked: Request, name: str = "") -> Response:
        term = int(asked.headers.get("X-Term") or 0)
        if term > self.heard[0]:
            self.heard = term, clock.now()
        return super()._copy(asked, name)

    def write(self, name: str, text: str) -> bool:
        if super().write(name, text):
            return True
        (next_, since), own = self.heard, self.right.term
        if self.right.held() or not own or (next_ > own and clock.now() > since + MORE):
            return False
        self.shelf.put(name, text)
        return True


class Forgets(Service):
    """Says that the others have everything, and sends them nothing but what comes next."""

    def _sync_peer(self, *_: object) -> bool:
        return True


class Behind(Service):
    """Says that it has every copy, and takes it in two seconds later: a failover comes before that."""

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        self._later: deque[tuple[float, Request, str]] = deque()

    def _copy(self, asked: Request, name: str = "") -> Response:
        if asked.method != "PUT":
            return super()._copy(asked, name)
        self._later.append((clock.now() + MORE, asked, name))
        while self._later and self._later[0][0] < clock.now():
            super()._copy(*self._later.popleft()[1:])
        return Response()


class Doubles(Service):
    """Tells of the first record of each book twice, as a service does whose retries write once more."""

    def _book(self, asked: Request, book: str, number: str = "") -> Response:
        response = super()._book(asked, book, number)
        if not isinstance(response.body, dict):
            return response
        pairs = [list(pair) for pair in response.body.items()]
        return replace(response, body=[*pairs, *pairs[:1]])


# In this order: who writes too long has to hear of the next writer before a copy is put aside.
WRONG = {"two-writers": TwoWriters, "forgets": Forgets, "behind": Behind, "doubles": Doubles}

if __name__ == "__main__":
    *words, file = sys.argv[1:]
    kind = type(
        "Wrong", tuple(one for word, one in WRONG.items() if word in words) or (Service,), {}
    )
    serve(Settings(**json.loads(Path(file).read_text())), kind, MemoryRecords)
