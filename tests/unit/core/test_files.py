"""Files that several write at once are whole at every moment."""

from __future__ import annotations

import socket
import stat
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pytest_k8sha.core import files
from tests.beside import meanwhile


def test_many_writers(tmp_path: Path) -> None:
    """Of many writers at once each one succeeds, a reader always finds one content whole, and nothing else is left."""
    path = tmp_path / "state.json"
    contents = {letter * 50_000 for letter in "abcdefgh"}
    files.write(path, "a" * 50_000)
    torn: list[str] = []

    def read(over: threading.Event) -> None:
        while not over.is_set():
            if (text := path.read_text()) not in contents:
                torn.append(text[:10])

    with meanwhile(read), ThreadPoolExecutor(8) as pool:
        for written in [
            pool.submit(files.write, path, text) for text in contents for _ in range(20)
        ]:
            written.result()
    assert not torn
    assert [file.name for file in tmp_path.iterdir()] == ["state.json"]


def test_a_writer_that_fails(tmp_path: Path) -> None:
    """A block that fails leaves the old file as it was, and no other."""
    path = tmp_path / "program"
    files.write(path, b"old", mode=0o755, durable=True)

    def fail() -> None:
        with files.replacing(path) as part:
            part.write_bytes(b"ne")
            raise RuntimeError("no room")

    with pytest.raises(RuntimeError, match="no room"):
        fail()
    assert path.read_bytes() == b"old"
    assert path.stat().st_mode & 0o777 == 0o755
    assert [file.name for file in tmp_path.iterdir()] == ["program"]


@pytest.mark.parametrize("platform", sorted({sys.platform, "darwin"}))
@pytest.mark.parametrize("long_tmpdir", [False, True])
def test_a_socket_with_a_long_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, platform: str, long_tmpdir: bool
) -> None:
    """The address fits into macOS's 103 bytes, the socket stays at its path, and a client reaches it there."""
    path = tmp_path / ("Application Support" * 6) / "control.sock"
    path.parent.mkdir()
    monkeypatch.setattr(sys, "platform", platform)
    if long_tmpdir:
        monkeypatch.setattr(tempfile, "tempdir", str(path.parent))
    with socket.socket(socket.AF_UNIX) as server, socket.socket(socket.AF_UNIX) as client:
        with files.socket_address(path) as address:
            assert len(address.encode()) <= 103
            server.bind(address)
            private = Path(address).parent.parent
            assert platform != "darwin" or stat.S_IMODE(private.stat().st_mode) == 0o700
        assert platform != "darwin" or not private.exists()
        assert path.is_socket()
        server.listen()
        with files.socket_address(path) as address:
            client.connect(address)
