"""What a scalar and a key in a manifest mean to kubectl, which converts YAML to JSON before it knows any schema.

Sources, in kubernetes-sigs/yaml: ``convertToJSONableObject`` of yaml.go, and ``resolve``, ``decoder.scalar`` and
``isMerge`` of go-yaml v2. In the functions below, ``quoted`` is also true for a block that begins with ``|`` or ``>``.
"""

from __future__ import annotations

import binascii
import math
import re
import struct
from decimal import Decimal

Scalar = str | int | float | bool | None

TAG_PREFIX = "tag:yaml.org,2002:"
"""What ``!!`` stands for."""

_WORDS: dict[str, Scalar] = {
    **dict.fromkeys(("", "~", "null", "Null", "NULL"), None),
    **dict.fromkeys(
        ("y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"), True
    ),
    **dict.fromkeys(
        ("n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"), False
    ),
    **dict.fromkeys((".inf", ".Inf", ".INF", "+.inf", "+.Inf", "+.INF"), math.inf),
    **dict.fromkeys(("-.inf", "-.Inf", "-.INF"), -math.inf),
    **dict.fromkeys((".nan", ".NaN", ".NAN"), math.nan),
}
_TYPES_BY_TAG = {"null": type(None), "bool": bool, "int": int, "float": float}

_INTEGERS_BY_BASE = {
    10: re.compile(r"[-+]?[1-9][0-9]{0,19}"),
    8: re.compile(r"[-+]?0(?:[oO]?[0-7]+)?"),
    16: re.compile(r"[-+]?0[xX][0-9a-fA-F]+"),
    2: re.compile(r"(?:[-+]?0[bB]|0b[-+])[01]+"),
}
_FLOAT = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?")
_UNDERSCORE_BETWEEN_DIGITS = re.compile(r"(?<=[0-9])_(?=[0-9])")
_UNDECODED_BYTE = re.compile("[\udc80-\udcff]")
_INT64 = range(-(2**63), 2**63)
_UINT64 = range(2**64)


class InvalidScalar(ValueError):
    """A value or a key cannot be read. The message does not quote it, because it may be a password."""


def value_of(text: str, tag: str | None = None, *, quoted: bool = False) -> Scalar:
    """Returns the value that kubectl sends to the API server. Raises `InvalidScalar`."""
    value = _resolve(text, tag, quoted=quoted)
    if isinstance(value, float):
        return _json_number(value)
    if isinstance(value, int) and value not in _INT64:
        return float(value)
    return value


def key_of(text: str, tag: str | None = None, *, quoted: bool = False) -> str:
    """Returns the key that kubectl sends: ``on`` is "true", and ``1.30`` is "1.3". Raises `InvalidScalar`."""
    value = _resolve(text, tag, quoted=quoted)
    if isinstance(value, str):
        return value
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float):
        return _float_key(value)

    if value is None or value not in _INT64:
        raise InvalidScalar("found a key that is null or too large a number; put it in quotes")
    return str(value)


def is_merge_key(text: str, tag: str | None = None, *, quoted: bool = False) -> bool:
    """Returns whether a key merges other mappings into its own.

    kubectl reads a mapping from top to bottom. So merged keys replace those above the merge key, although YAML says
    that they do not.
    """
    if text != "<<":
        return False
    return tag in {"!", TAG_PREFIX + "merge"} or (tag is None and not quoted)


def scalar(raw: str) -> Scalar:
    """Returns the value of a scalar without quotes or a tag, before its conversion to JSON."""
    if raw in _WORDS:
        return _WORDS[raw]

    if raw[0] in "+-0123456789":
        digits = raw.replace("_", "")
    elif raw[0] == ".":
        digits = _UNDERSCORE_BETWEEN_DIGITS.sub("", raw)
    else:
        return raw

    integer = _integer(digits)
    if integer is not None:
        return integer

    # This includes 089, which is not octal. A number that overflows stays a string.
    if _FLOAT.fullmatch(digits) and math.isfinite(float(digits)):
        return float(digits)
    return raw


def needs_quotes(text: str) -> bool:
    """Returns whether kubectl would read a string as another type if it had no quotes."""
    return not isinstance(scalar(text), str)


def _resolve(text: str, tag: str | None, *, quoted: bool) -> Scalar:
    if tag is None:
        return text if quoted else scalar(text)

    name = tag.removeprefix(TAG_PREFIX)
    if name == "binary":
        return _decode_binary(text)
    if name in _TYPES_BY_TAG:
        return _of_type(name, text)

    # kubectl ignores other tags. Here alone we are stricter: it would store `password: !secret` as an empty string.
    if not text and not quoted and name != "str":
        raise InvalidScalar(
            "found a tag (a word that begins with !) without a value; if this is a string, put it in quotes"
        )
    return text


def _of_type(name: str, text: str) -> Scalar:
    """Returns the value of a scalar with a tag such as ``!!int``."""
    value = scalar(text)
    if name == "float" and type(value) is int and value in _INT64:
        return float(value)

    if type(value) is not _TYPES_BY_TAG[name]:
        raise InvalidScalar(f"the value does not match its tag !!{name}")
    return value


def _integer(text: str) -> int | None:
    """Returns None if the text is not an integer of 64 bits."""
    for base, pattern in _INTEGERS_BY_BASE.items():
        if pattern.fullmatch(text):
            # go-yaml also accepts a sign after this prefix.
            digits = text.removeprefix("0b")
            number = int(digits, base)
            allowed = _INT64 if digits[0] in "+-" else _UINT64
            return number if number in allowed else None
    return None


def _decode_binary(text: str) -> str:
    encoded = text.replace("\r", "").replace("\n", "")
    try:
        content = binascii.a2b_base64(encoded, strict_mode=True)
    except ValueError:
        raise InvalidScalar("the value does not match its tag !!binary") from None

    # Go replaces each byte that is not UTF-8. Python's "replace" would join some of them.
    return _UNDECODED_BYTE.sub("\ufffd", content.decode(errors="surrogateescape"))


def _json_number(number: float) -> int | float:
    """Go writes 3.0 and 1e3 without a fraction, so the API server accepts them as integers."""
    if not math.isfinite(number):
        raise InvalidScalar(
            "found .inf or .nan, which JSON does not have; if this is a string, put it in quotes"
        )
    if not number.is_integer():
        return number

    # Like `repr`, Go writes only the digits that identify the number.
    integer = int(Decimal(repr(number)))
    return integer if integer in _INT64 else number


def _float_key(number: float) -> str:
    """Formats a number like Go's ``strconv.FormatFloat(number, 'g', -1, 32)``, with YAML's words for the rest."""
    rounded = _float32(number)
    if math.isnan(rounded):
        return ".nan"
    if math.isinf(rounded):
        return ".inf" if rounded > 0 else "-.inf"

    # Nine digits identify each number of 32 bits.
    candidates = (f"{rounded:.{decimals}e}" for decimals in range(9))
    shortest = next(text for text in candidates if _float32(float(text)) == rounded)

    exponent = int(shortest.partition("e")[2])
    if -4 <= exponent < 6:
        return f"{Decimal(shortest):f}"
    return shortest


def _float32(number: float) -> float:
    try:
        packed = struct.pack("<f", number)
    except OverflowError:
        return math.copysign(math.inf, number)
    return float(struct.unpack("<f", packed)[0])
