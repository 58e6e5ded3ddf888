"""Fixtures for the tests that read input files."""

import pytest


@pytest.fixture
def write(tmp_path):
    """A function that writes a file in ``tmp_path``, and returns its path."""

    def write_file(text, name="input.yaml", encoding="utf-8"):
        path = tmp_path / name
        path.write_text(text, encoding=encoding)
        return path

    return write_file
