"""The code blocks of the written pages, and the command lines in them."""

from __future__ import annotations

import re
import shlex
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).parents[3]
GENERATED = {
    "api.md",
    "chaos-lint.md",
    "checks.md",
    "lint-rules.md",
    "matrix.md",
    "options.md",
    "systems.md",
}
PAGES = [
    *sorted(ROOT.glob("*.md")),
    *(page for page in sorted(ROOT.glob("docs/*.md")) if page.name not in GENERATED),
]
FENCE = re.compile(r"^```(\w*)\n(.*?)^```$", re.DOTALL | re.MULTILINE)


@dataclass(frozen=True)
class Block:
    page: str
    line: int
    language: str
    text: str

    def __str__(self) -> str:
        return f"{self.page}:{self.line}"

    @property
    def script(self) -> str:
        """The shell code: all of an `sh` block, and the lines after the prompts of a `console` block."""
        text = self.text.replace("\\\n", "")
        if self.language == "console":
            return "\n".join(re.findall(r"^\$ (.*)", text, re.MULTILINE))
        return text if self.language == "sh" else ""


BLOCKS = [
    Block(page.name, text.count("\n", 0, match.start()) + 1, *match.groups())
    for page in PAGES
    for text in [page.read_text()]
    for match in FENCE.finditer(text)
]


def blocks(language: str) -> list[Block]:
    return [block for block in BLOCKS if block.language == language]


def commands(script: str) -> list[list[str]]:
    """Returns the words of each command, without leading variables. A redirection stays in its command."""
    found = []
    for line in script.splitlines():
        lexer = shlex.shlex(line, posix=True, punctuation_chars="|&;")
        lexer.whitespace_split = True
        words: list[str] = []
        for word in [*lexer, ";"]:
            if word in {"|", "||", "&", "&&", ";"}:
                found.append(words)
                words = []
            elif words or not re.match(r"\w+=", word):
                words.append(word)
    return [words for words in found if words]
