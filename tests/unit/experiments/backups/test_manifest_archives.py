"""An archive or folder that is unsafe, damaged or incomplete is refused as a backup."""

import io
import os
import stat
import tarfile
import zipfile
from unittest.mock import Mock

import pytest

from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.experiments.backups.manifests import archive
from tests import closed

MANIFEST = b"{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}"
TWO_FILES = {"a.yaml": MANIFEST, "b.yaml": MANIFEST}
OUTSIDE = "points outside the archive"
NOT_A_FILE = "is a link or a device"
UNREADABLE = "cannot be read as a folder, tar or zip"


def add_file(tar, name, content):
    member = tarfile.TarInfo(name)
    member.size = len(content)
    tar.addfile(member, io.BytesIO(content))


def write_tar(path, files, mode="w:gz"):
    with tarfile.open(path, mode) as tar:
        for name, content in files.items():
            add_file(tar, name, content)
    return path


def write_zip(path, files):
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as zip_file:
        for name, content in files.items():
            zip_file.writestr(name, content)
    return path


def flip_bits(path, offset, mask):
    content = bytearray(path.read_bytes())
    content[offset] ^= mask
    path.write_bytes(content)


@pytest.mark.parametrize(
    "name", ["../evil.yaml", "a/../../evil.yaml", "/etc/evil.yaml", "..\\evil.yaml"]
)
def test_a_tar_with_a_path_outside_it_is_refused_without_unpacking(tmp_path, name):
    path = write_tar(tmp_path / "backup.tar.gz", {"good.yaml": MANIFEST, name: b""})

    with pytest.raises(FileProblems, match=OUTSIDE):
        archive.files(path)

    assert list(tmp_path.iterdir()) == [path]


@pytest.mark.parametrize(
    ("file_type", "target"),
    [
        pytest.param(tarfile.SYMTYPE, "/elsewhere.yaml", id="symbolic-link"),
        pytest.param(tarfile.LNKTYPE, "good.yaml", id="hard-link"),
        pytest.param(tarfile.FIFOTYPE, "", id="pipe"),
    ],
)
def test_a_tar_with_a_special_file_is_refused_without_unpacking(tmp_path, file_type, target):
    member = tarfile.TarInfo("special.yaml")
    member.type = file_type
    member.linkname = target
    path = tmp_path / "backup.tar.gz"
    with tarfile.open(path, "w:gz") as tar:
        add_file(tar, "good.yaml", MANIFEST)
        tar.addfile(member)

    with pytest.raises(FileProblems, match=NOT_A_FILE):
        archive.files(path)

    assert list(tmp_path.iterdir()) == [path]


def test_each_unsafe_member_of_a_zip_is_reported(tmp_path):
    link = zipfile.ZipInfo("link.yaml")
    link.external_attr = (stat.S_IFLNK | 0o777) << 16
    path = write_zip(tmp_path / "backup.zip", {"../evil.yaml": MANIFEST, link: "/elsewhere.yaml"})

    with pytest.raises(FileProblems) as caught:
        archive.files(path)

    causes = [problem.message.partition(";")[0] for problem in caught.value.problems]
    assert causes == [OUTSIDE, NOT_A_FILE]


def test_a_folder_with_a_symbolic_link_is_refused(tmp_path):
    outside = tmp_path / "outside.yaml"
    outside.write_bytes(MANIFEST)
    folder = tmp_path / "backup"
    folder.mkdir()
    (folder / "link.yaml").symlink_to(outside)

    with pytest.raises(FileProblems, match="symbolic link"):
        archive.files(folder)


def test_a_folder_with_an_unreadable_subfolder_is_refused(tmp_path, monkeypatch):
    """A restore of the other files would succeed, and hide the loss."""
    (tmp_path / "a.yaml").write_bytes(MANIFEST)
    (tmp_path / "secrets").mkdir()
    closed.close(monkeypatch, "secrets")

    with pytest.raises(FileProblems, match="Permission denied"):
        archive.files(tmp_path)


def test_an_empty_folder_is_refused(tmp_path):
    with pytest.raises(FileProblems, match="empty backup"):
        archive.files(tmp_path)


def test_an_empty_file_is_refused(tmp_path):
    path = tmp_path / "backup"
    path.touch()

    with pytest.raises(FileProblems, match="cannot be read"):
        archive.files(path)


def test_a_complete_tar_is_read(tmp_path):
    path = write_tar(tmp_path / "backup.tar", TWO_FILES, mode="w")

    assert list(archive.files(path)) == ["a.yaml", "b.yaml"]


def test_a_tar_that_is_truncated_between_two_files_is_refused(tmp_path):
    """Python's tarfile reports no error for it."""
    path = write_tar(tmp_path / "backup.tar", TWO_FILES, mode="w")
    os.truncate(path, 2 * tarfile.BLOCKSIZE)  # the header and the content of the first file

    with pytest.raises(FileProblems, match="is truncated"):
        archive.files(path)


def test_a_truncated_compressed_tar_is_refused(tmp_path):
    path = write_tar(tmp_path / "backup.tgz", {"a.yaml": MANIFEST, "b.yaml": b"x" * 100_000})
    os.truncate(path, path.stat().st_size // 2)

    with pytest.raises(FileProblems, match="cannot be read"):
        archive.files(path)


def test_an_encrypted_zip_is_refused(tmp_path):
    path = write_zip(tmp_path / "backup.zip", {"a.yaml": MANIFEST})
    # Python cannot encrypt a zip, so only the flag in the central directory is set.
    central_directory = path.read_bytes().index(b"PK\x01\x02")
    flip_bits(path, offset=central_directory + 8, mask=1)

    with pytest.raises(FileProblems, match=f"{path.name}: {UNREADABLE}.*password"):
        archive.files(path)


def test_a_corrupt_xz_archive_is_refused(tmp_path):
    path = write_tar(tmp_path / "backup.tar.xz", {"a.yaml": os.urandom(100_000)}, mode="w:xz")
    flip_bits(path, offset=path.stat().st_size // 2, mask=0xFF)

    with pytest.raises(FileProblems, match=f"{path.name}: {UNREADABLE}.*[Cc]orrupt"):
        archive.files(path)


@pytest.mark.parametrize(
    ("name", "write_archive", "reader"),
    [
        pytest.param("backup.tgz", write_tar, tarfile.ExFileObject, id="tar"),
        pytest.param("backup.zip", write_zip, zipfile.ZipExtFile, id="zip"),
    ],
)
def test_the_file_that_exceeds_the_total_size_limit_is_not_read(
    tmp_path, monkeypatch, name, write_archive, reader
):
    monkeypatch.setattr("pytest_k8sha.core.limits.BACKUP_SIZE", 1 << 20)
    content = b" " * 600_000
    path = write_archive(tmp_path / name, {"a.yaml": content, "b.yaml": content})
    read = Mock(return_value=b"")
    monkeypatch.setattr(reader, "read", read)

    with pytest.raises(FileProblems, match=f"{name}: unpacked it is larger than"):
        archive.files(path)

    assert read.call_count <= 1
