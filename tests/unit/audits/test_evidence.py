"""Evidence packs, made and verified by the commands."""

from __future__ import annotations

import json
import tarfile
from base64 import b64decode
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
)

from pytest_k8sha.audits import archive, oscal
from pytest_k8sha.audits.withholding import Pseudonyms
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.drills.continuity import drill_record
from tests.unit import drill_sample
from tests.unit.audits.command import k8sha
from tests.unit.drill_sample import write_drill

PACK = "evidence pack drill --key signer.key --no-pdf -o pack.tar.gz"
VERIFY = "verify pack.tar.gz --key signer.pub"
DRILL, ARCHIVE = Path("drill"), Path("pack.tar.gz")


@pytest.fixture(autouse=True)
def _keys(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name in ("signer", "other"):
        key = Ed25519PrivateKey.generate()
        Path(f"{name}.key").write_bytes(
            key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        )
        Path(f"{name}.pub").write_bytes(
            key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
        )


def packed(options: str = "", **drill: Any) -> dict[str, bytes]:
    write_drill(DRILL, **drill)
    k8sha(f"{PACK} {options}")
    return archive.read(ARCHIVE)


def attach(monkeypatch: pytest.MonkeyPatch, content: bytes) -> None:
    monkeypatch.setattr(drill_sample, "SOURCE", content)
    monkeypatch.setattr(
        drill_sample,
        "PLAN",
        drill_sample.PLAN.model_copy(update=archive.digests({"digest": content})),
    )


def test_a_pack_verifies_with_the_signer_s_key_only() -> None:
    """Neither its own key, nor another one, nor a record without a signature is enough."""
    packed(rto=(70, 71))
    record = hash_chain.read(DRILL / "record.jsonl")
    assert "Failed: 1 of 2" in k8sha(
        f"{VERIFY} --head {record.head} --length {record.length} --original drill"
    )
    assert "no record of the pack matches" in k8sha(f"{VERIFY} --head {'0' * 64}", 1)
    assert "the signer is unknown" in k8sha("verify pack.tar.gz", 1)
    assert "did not sign" in k8sha("verify pack.tar.gz --key other.pub", 1)
    assert "this is not one" in k8sha("verify drill --key signer.pub", 2)
    assert "already exists" in k8sha(PACK, 2)


def test_each_changed_missing_or_added_file_is_named() -> None:
    """The signatures and the list of digests included."""
    files = packed()
    for name, content in files.items():
        archive.write(files | {name: content + b"\n"}, ARCHIVE)
        assert name in k8sha(VERIFY, 1)
        archive.write({key: value for key, value in files.items() if key != name}, ARCHIVE)
        assert f"{name} is missing" in k8sha(VERIFY, 1)
    archive.write(files | {"report.pdf": b"passed"}, ARCHIVE)
    assert "report.pdf was added" in k8sha(VERIFY, 1)
    ARCHIVE.write_bytes(ARCHIVE.read_bytes()[:3000])
    assert "cannot be read" in k8sha(VERIFY, 1)


@pytest.mark.parametrize(
    ("name", "kind", "problem"),
    [
        ("a/x", tarfile.REGTYPE, "twice"),
        ("a/../x", tarfile.REGTYPE, "outside"),
        ("a/y", tarfile.SYMTYPE, "not a regular"),
    ],
)
def test_an_archive_that_unpacks_to_other_files_is_refused(
    name: str, kind: bytes, problem: str
) -> None:
    """What is verified is what tar extracts."""
    member = tarfile.TarInfo(name)
    member.type = kind
    with tarfile.open(ARCHIVE, "w:gz") as tar:
        tar.addfile(tarfile.TarInfo("a/x"))
        tar.addfile(member)
    assert problem in k8sha(VERIFY, 1)


@pytest.mark.parametrize("name", ["record.jsonl", "drill.yaml"])
def test_changed_sources_are_not_signed(name: str) -> None:
    """No archive is left."""
    write_drill(DRILL)
    (DRILL / name).write_bytes((DRILL / name).read_bytes().replace(b"quorum", b"member"))
    assert "was changed after" in k8sha(PACK, 2)
    assert not list(Path().glob("pack*"))


@pytest.mark.parametrize("options", ["", "--withhold"])
def test_a_drill_that_a_crash_split_into_two_records_is_one_pack(options: str) -> None:
    """The line that was cut short is no change, and the pack says that the drill was killed."""
    path = write_drill(DRILL, status="crashed")
    path.write_bytes(path.read_bytes()[:-20])
    (drill,) = drill_record.load(path)
    with hash_chain.Record(DRILL / "record-2.jsonl") as record:
        record.append("run.start")
        drill_record.append(
            record, drill.id, drill_record.CRASHED.model_copy(update={"status": "recovered"})
        )
        record.append("run.end")
    k8sha(f"{PACK} {options}")
    output = k8sha(f"{VERIFY} --original drill")
    assert "Inconclusive: 0 of 2 objectives met. The drill was killed" in output
    assert output.count("lines, head") == 2


def test_bad_input_has_a_remedy(monkeypatch: pytest.MonkeyPatch) -> None:
    """A wrong key, no browser, a record that is still written."""
    path = write_drill(DRILL)
    assert "openssl genpkey" in k8sha(f"{PACK} --key signer.pub", 2)
    assert "-pubout" in k8sha(f"{VERIFY} --key signer.key", 2)
    monkeypatch.setenv("K8SHA_CHROMIUM", "no-such-browser")
    assert "--no-pdf" in k8sha(PACK.replace("--no-pdf", ""), 3)
    with hash_chain.Record(path):
        assert "is writing this record" in k8sha(PACK, 2)


def test_a_browser_that_fails_has_a_remedy_and_leaves_no_pack(monkeypatch):
    """Chromium fails for an ordinary user who may not create user namespaces."""
    write_drill(DRILL)
    monkeypatch.setenv("K8SHA_CHROMIUM", "false")

    output = k8sha(PACK.replace("--no-pdf", ""), 3)

    assert "K8SHA_CHROMIUM" in output
    assert "--no-pdf" in output
    assert not list(Path().rglob("*.tar.gz"))


@pytest.mark.parametrize("novelty", ["version", "kind"])
def test_a_newer_record_is_verified_but_not_packed(
    novelty: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is not called changed, and no report of a part of it is signed."""
    path = write_drill(DRILL, version=99 if novelty == "version" else 1)
    if novelty == "kind":
        with monkeypatch.context() as patch, hash_chain.Record(path) as record:
            patch.setattr(hash_chain, "KINDS", ("drill.review",))
            record.append("drill.review")
    assert "a newer release" in k8sha("verify drill")
    assert "upgrade pytest-k8sha" in k8sha(PACK, 2)


@pytest.mark.parametrize("content", [b"password: hunter2hunter2\n", b"\x00hunter2hunter2"])
def test_an_attachment_that_may_hold_a_secret_stays_out(
    content: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The report and the verification say that it is missing."""
    attach(monkeypatch, content)
    files = packed()
    assert b"hunter2" not in b"".join(files.values())
    assert b"drill.yaml is not in the evidence pack" in files["report.html"]
    assert "drill.yaml is not in the pack" in k8sha(VERIFY)


def test_withheld_names_are_in_no_file_and_the_chain_verifies(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Nor is a digest that would confirm a guess. The figures stay, and only the true original matches."""
    attach(
        monkeypatch,
        "operator: Ada\n  Okafor # 由李伟见证\nurl: https://db.corp.example/\n".encode(),
    )
    texts = "--withhold-text 'Acme Bank' --withhold-text failed"
    files = packed(
        texts, rto=(70, 71), resumed=True, scenario="CARLA RUIZ stops db.corp.example of Acme Bank"
    )
    (original,) = drill_record.load(DRILL)
    lines = original.records[0].lines
    content = (
        b"".join(files.values()) + b64decode(json.loads(files[archive.ENVELOPE])["payload"])
    ).lower()
    for text in (
        "okafor",
        "李伟",
        "carla ruiz",
        "acme bank",
        "corp.example",
        original.plan.digest,
        lines[1]["data"]["salt"],
    ):
        assert text.encode() not in content
    assert [line["hash"] for line in lines[1:] if line["hash"].encode() in content] == [
        lines[-1]["hash"]
    ]
    Path("copy.jsonl").write_bytes(files["record.jsonl"])
    k8sha("verify copy.jsonl")
    (copy,) = drill_record.load(Path("copy.jsonl"))
    assert (copy.verdict, copy.objectives) == (original.verdict, original.objectives)
    assert copy.steps["2"].answered_by == copy.plan.people.approver != copy.plan.people.operator
    assert copy.end.attachments[0].sha256 == archive.digests(files)["attachments/drill.yaml"]
    assert "are withheld" in k8sha(f"{VERIFY} --original drill {texts}")
    write_drill(Path("another"))
    assert "does not derive" in k8sha(f"{VERIFY} --original another {texts}", 1)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("10.0.0.1:443, 10.0.0.12 and 10.0.0.1.", "[address-1]:443, [address-2] and [address-1]."),
        ("[fd00::1]:443 on ip-10-0-3-7.ec2", "[[address-1]]:443 on ip-[address-2].ec2"),
        ("dial fd00::1: refused", "dial [address-1] refused"),
        ("<ada@example.com> in /home/ada/x", "<[email-1]> in /home/[user-1]/x"),
        ("v1.34.3 at 09:00:02 in a.py::test_a, 2026-03-10T09:00:00+00:00", None),
    ],
)
def test_addresses_are_distinguished_from_times_and_versions(
    text: str, expected: str | None
) -> None:
    """The same address has the same pseudonym."""
    assert Pseudonyms([]).text(text) == (expected or text)


@pytest.mark.parametrize(
    ("drill", "states"),
    [
        ({"rto": (70, 71)}, ["not-satisfied", "not-satisfied", "satisfied"]),
        ({"rto": (59, 61)}, ["satisfied"]),
        ({"status": "crashed"}, []),
    ],
)
def test_oscal_has_findings_only_for_what_was_judged(
    drill: dict[str, Any], states: list[str]
) -> None:
    """The drill, its RTO and its RPO are always observations."""
    (result,) = json.loads(packed(**drill)[oscal.RESULTS])["assessment-results"]["results"]
    assert len(result["observations"]) == 3
    assert [
        finding["target"]["status"]["state"] for finding in result.get("findings", [])
    ] == states


def test_the_oscal_integrity_pass_finds_each_inconsistency() -> None:
    """Dangling references, an unknown method or version, a wrong digest, and a finding against its verdict."""
    files = packed(rto=(70, 71))
    plan, results = json.loads(files[oscal.PLAN]), files[oscal.RESULTS].decode()
    keys = (
        "observation-uuid",
        "task-uuid",
        "target-id",
        "role-id",
        "control-id",
        "oscal-version",
        "href",
    )
    digests = archive.digests(files)
    edits = {f'"{key}": "': f'"{key}": "0' for key in keys} | {'"#': '"#0', '"TEST"': '"GUESS"'}
    edits |= {
        "not-satisfied": "satisfied",
        '"passed"': '"inconclusive"',
        digests["report.html"]: "0",
    }
    assert not oscal.problems(plan, json.loads(results), digests)
    for old, new in edits.items():
        assert oscal.problems(plan, json.loads(results.replace(old, new)), digests), old
