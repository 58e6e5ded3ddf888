"""Files that were written on Windows are read, and keep their format when they are edited."""

import codecs
from datetime import date

import pytest

from pytest_k8sha.core import text_files
from pytest_k8sha.core.notifications import receivers
from pytest_k8sha.results import exceptions
from pytest_k8sha.results.exceptions import exceptions_file

HEADER = "# reviewed by Zoë\r\nexceptions:\r\n"
RULE = exceptions.Rule(
    check="A", cluster="no", subject="s", cause="c", reason="r", owner="o", until=date.max
)


def test_receivers_are_read_from_utf16(write):
    """PowerShell writes this encoding by default."""
    path = write("https://hooks.example/abc\r\n", "urls", encoding="utf-16")

    (receiver,) = receivers.resolve([f"file:{path}"])

    assert receiver.url.path == "/abc"


@pytest.mark.parametrize(
    ("byte_order_mark", "encoding"),
    [
        (b"", "utf-8"),
        (codecs.BOM_UTF8, "utf-8"),
        (codecs.BOM_UTF16_LE, "utf-16-le"),
        (codecs.BOM_UTF16_BE, "utf-16-be"),
    ],
    ids=["utf-8", "utf-8-with-mark", "utf-16-le", "utf-16-be"],
)
class TestAddingAnException:
    @pytest.fixture
    def edited(self, tmp_path, byte_order_mark, encoding):
        path = tmp_path / "exceptions.yaml"
        path.write_bytes(byte_order_mark + f"{HEADER}---\r\n".encode(encoding))
        exceptions_file.add(path, [RULE])
        return path

    def test_it_can_be_read_back(self, edited):
        assert exceptions.read(edited) == [RULE]

    def test_the_header_keeps_its_bytes(self, edited, byte_order_mark, encoding):
        assert edited.read_bytes().startswith(byte_order_mark + HEADER.encode(encoding))

    def test_the_document_marker_stays_at_the_end(self, edited):
        assert text_files.read(edited).endswith("---\r\n")

    def test_every_line_ends_with_crlf(self, edited):
        text = text_files.read(edited)

        assert text.count("\n") == text.count("\r\n")
