"""Finds credentials in what people write: a sentence, an argument or a configuration file.

Such a text must stay readable, so it cannot be reduced to harmless words as in `free_text`. These rules go beyond
those of `redact`, but miss a password that nothing marks as one.
"""

from __future__ import annotations

import re

from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.core.safety.redact import MASK, Redactor

_KNOWN_FORMAT = re.compile(
    r"""
    \b(?:AKIA|ASIA)[A-Z0-9]{16}\b
    | \b(?:gh[pousr]_|github_pat_|glpat-|xox[abprs]-|hv[sbr]\.|sk_live_|AIza|sha256~)[\w-]{16,}
    | \bhooks\.slack\.com/services/\S+
    | [?&](?:access_token|token|key|sig|X-Amz-Signature)=[\w%.+/=-]{16,}
    """,
    re.VERBOSE,
)
"""Keys that their issuer marks with a prefix, and URLs that grant access."""
_REFERENCE = re.compile(
    r"\b(?:env:\w+|file:/[\w./-]+)|\$\(\w+\)|\$\{\w+}"
    r"|[Pp]assword:(?=[ \t]*\n\s+(?:secretName|secretKeyRef|valueFrom):)"
)
"""Names the place of a credential."""
_EMPTY_LOGIN = re.compile(r"(?<=://)(?:[\w.-]*:)?-@")
"""The login of a URL, after its password was replaced because it is a reference."""
_TOKEN_FIELD = re.compile(
    r"""(?im)((?:^|[{,])[ \t-]*["']?[\w-]*token["']?[ \t]*(?:=|:(?=[\s"']))\s*(?:[|>]-?\s+)?["']?)"""
    r"""(?!(?:true|false|null)\b)[\w.~+/=-][\w.~+/=:-]*[\w=-](?=[ \t]*(?:["',}#]|$))"""
)
"""In a file, unlike in a message, even a short value of such a key is a credential."""

_FIELD_NAME = r"(?:pass(?:word|wd|phrase)|_pass|(?:secret|api|account)[_-]?(?:access[_-]?)?key|client[_-]?secret)"
_VALUE = r"(?!(?:true|false|null|none)\b)[^\s\"'`,#$<\[\]{}|>-]"
"""The start of a literal value. `first_line_in` has replaced each reference with a hyphen."""
_CONFIGURED = re.compile(
    rf"""
    ^[ \t]*[\w.-]*{_FIELD_NAME}[ \t]*=[ \t]*["']?{_VALUE}[^\s(\[]*(?=\s|$)    # INI, TOML, properties
    | {_FIELD_NAME}["']?:[ \t]+[|>][-+\d]*[ \t]*(?:\#.*)?\n\s*{_VALUE}       # a YAML block scalar
    | {_FIELD_NAME}["']?:[ \t]*\n[ \t]+["']?{_VALUE}[^\s:]*$                 # a value on the next line
    | \b_?auth["']?[ \t]*[:=][ \t]*["']?
      (?=[a-z]*[\d+/=]|[a-z]*(?-i:[A-Z]{{2}}))[a-z\d+/]{{8,}}=*(?=["'\s,}}]|$)  # a registry login in base64
    | (?<![\w-])--(?!no-|ask-)(?:\w+-)*(?:{_FIELD_NAME}|token)
      ["']?(?:,\s*|[ \t]*\n[ \t]*-[ ]|[ \t]+|=)["']?{_VALUE}                  # an option of a command
    | (?:\bmachine\s+\S+|^default)\s+(?:(?:login|account)\s+\S+\s+)*password\s+{_VALUE}  # netrc
    | ^[\w.*-]+:(?:\d{{4,5}}|\*):[\w*-]+:[\w*-]+:{_VALUE}[^\s:]*$  # pgpass
    | \b(?:slack|dingtalk|wecom)\+https?://[^\s/]+/{_VALUE}                   # a receiver of notifications
    | [?&](?:[\w-]*(?:token|signature|{_FIELD_NAME})|sig)=(?!&){_VALUE}      # a signed URL
    | (?:^|(?<=[\s"'=]))(?!mailto:|(?:user|group|serviceaccount|oidc):)[\w.-]+:(?!//){_VALUE}[^\s@"']*
      @(?!sha\d+:)(?:[\w.-]+|\[[\da-f:]+\])(?::\d|/|\()                       # a login without a scheme
    """,
    re.VERBOSE | re.IGNORECASE | re.MULTILINE,
)
"""Credentials in the syntax of configuration files and arguments."""

_COMMAND_LOGIN = re.compile(
    r"(\b(?:mysql|mariadb)\w* [^\n]{0,80}?(?<= )-p|\s(?:-u|--user)[ =][\w.-]+:|--password )\S+"
)
"""The password in a command that someone quotes."""
_NOUN = r"pass(?:word|wd|phrase|code)s?|pwd?|pin|tokens?|secret|credentials?|login|keys?|(?:recovery|backup) codes?"
_MENTION = re.compile(rf"(?i)(?<![a-z0-9])(?:{_NOUN}|(?:log|sign) in)\b")
_STATED = re.compile(
    r"""(?ix)
    (?P<start>\b(?:pass(?:word|wd|phrase|code)|pwd?|pin|token)
        (?:\s+(?:for|of)(?:\s+[\w-]+){1,3}?)? \s+(?:is|was)(?:\s+(?:now|still))?:?\s+)
    (?P<value>(?P<quote>["'`]).+?(?P=quote) | [a-z]\S*\d\S* | \S+?(?=[.,;]?$|[.,;]\s))
    """
)
"""A sentence such as ``the password of the database is VALUE.``"""
_DESCRIPTION = re.compile(
    r"(?i)[a-z-]+(?:ed|ing|[ai]ble|ly|where|ten|len)|weak|safe|fine|ok|lost|gone|wrong|right|correct|old|stale|secure"
    r"|current|offline|there|strong|short|secret|unknown|kept|held|known|out-of-date|up-to-date"
)
"""A word that says something about a credential, as in ``the password was rotated``."""
_WORD = re.compile(r"""[^\s"'`(),;=](?:[^\s"'`,;=]*[^\s"'`(),;=.:?])?""")
_NAME = re.compile(
    r"""
    [A-Za-z]*\d{0,4}[a-z]?(?:[-_./:][A-Za-z]*\d{0,6}[a-z]{0,3})+  # db-2, INC-1234, kv/prod/db, a date, an address
    | [a-z0-9]{1,12}(?:[-./][a-z0-9]{1,11})+                      # k8s-backup
    | \d{1,4}[A-Za-z][a-z]*                                      # 1Password, 90days
    | \w+://\S+ | [\w.+-]+@[\w-]+\.[\w.-]+ | [#@][\w-]+
    | [\d-]+T[\d:]+Z?
    | (?i:base64|sha\d+|aes\d+|rsa\d+|ed25519|oauth2|route53|pkcs\d+|iso\d+|office365)
    """,
    re.VERBOSE,
)
_MIN_PASSWORD = 6


def mask_prose(text: str, question: str = "") -> str:
    """Masks the credentials in a person's words. ``question`` is what they answer."""
    is_about_credentials = _MENTION.search(f"{question} {text}")
    text = _COMMAND_LOGIN.sub(rf"\1{MASK}", _mask_formats(text))
    if not is_about_credentials:
        return text

    text = _STATED.sub(_mask_stated, text)
    return _WORD.sub(_mask_word, text)


def first_line_in(text: str) -> int | None:
    """Returns the number of the first line of a file or an argument that has a credential; None if none has."""
    text = "\n".join(text.splitlines())
    literal = _EMPTY_LOGIN.sub("", _REFERENCE.sub("-", text))
    masked = _TOKEN_FIELD.sub(rf"\1{MASK}", _mask_formats(literal))

    configured = _CONFIGURED.search(literal)
    configured_line = literal.count("\n", 0, configured.start()) + 1 if configured else None

    pairs = zip(literal.splitlines(), masked.splitlines(), strict=False)
    for number, (before, after) in enumerate(pairs, 1):
        # An exception can quote a finding that is already redacted.
        if number == configured_line or after.count(MASK) > before.count(MASK):
            return number
    return configured_line


def _mask_formats(text: str) -> str:
    return _KNOWN_FORMAT.sub(MASK, Redactor().text(text))


def _mask_stated(match: re.Match[str]) -> str:
    value = match["value"].rstrip("!?")
    is_common = value.isalpha() and redact_text(value, "value") == value
    if is_common or _DESCRIPTION.fullmatch(value):
        return match[0]
    return match["start"] + MASK


def _mask_word(match: re.Match[str]) -> str:
    """Masks a word that mixes letters with digits or symbols, unless it has the form of a name."""
    word = match[0]
    if len(word) < _MIN_PASSWORD or MASK in word or not word.isascii():
        return word

    has_letter = any(map(str.isalpha, word))
    is_mixed = has_letter and re.search(r"[\d@#$%^&*+]|!\w", word)
    return MASK if is_mixed and not _NAME.fullmatch(word) else word
