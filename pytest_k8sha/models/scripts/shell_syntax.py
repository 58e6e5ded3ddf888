"""Parses a script with tree-sitter-bash, and allows for the grammar's differences from bash."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from importlib.util import find_spec
from itertools import count, pairwise
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tree_sitter import Node

_MASKED = re.compile(
    r"\{\{[^{}\n]{0,200}\}\}|[^\t-~]|\$(?=[\s/|])|\b10#|\\[ /]|(?<=\n)\\(?=\w)|(?<=<)>| 2?>(?=/dev/null \])"
    r"|2?>(?=/dev/null <<<)|&(?=\w+=[^{}\s]{0,200}\})"
)
"""What the parser gets as letters: templates, text that it misreads, and characters that take several bytes."""
_MAX_READS = 100_000
_MAX_OPERATORS = 4000
"""The parser's time grows with the square of the length of a pipeline."""
_NAME = re.compile(r"[A-Za-z_]\w*", re.ASCII)


class UnknownSyntax(Exception):
    """A script cannot be parsed: it is invalid or too large, or no parser is installed."""


@cache
def has_parser() -> bool:
    """Whether tree-sitter is installed. It is not by default on Linux on arm64, where it has no wheel for musl."""
    return find_spec("tree_sitter") is not None


def parse(text: str) -> tuple[str, Node, list[Node]]:
    """Returns a text with the same meaning and lines, its tree and all nodes. Their offsets count its characters."""
    if not has_parser():
        raise UnknownSyntax
    if sum(map(text.count, "|()")) > _MAX_OPERATORS:
        raise UnknownSyntax

    text = re.sub(r"`(?=\s+`)", '`""', text) + "\n"  # the grammar joins two substitutions
    # Parse, insert corrections where the grammar went wrong, and parse again until none is needed.
    for _ in range(5):
        root = _tree(_MASKED.sub(lambda match: "x" * len(match[0]), text).encode())
        if root.has_error:
            break

        nodes = [root]
        for node in nodes:
            nodes += node.children

        insertions = dict(insertion for node in nodes for insertion in _corrections(node, text))
        if not insertions:
            return text, root, nodes

        text = "".join(
            insertions.get(offset, "") + character for offset, character in enumerate(text)
        )

    raise UnknownSyntax


def _tree(source: bytes) -> Node:
    """Parses a text. On some broken texts, the parser reads ahead to the end at each word, so its reads are limited."""
    import tree_sitter_bash
    from tree_sitter import Language, Parser

    reads = count()

    def read(offset: int, _position: object) -> bytes:
        if next(reads) >= _MAX_READS:
            return b""
        return source[offset : offset + 256]

    tree = Parser(Language(tree_sitter_bash.language())).parse(read)
    if next(reads) > _MAX_READS:
        raise UnknownSyntax
    return tree.root_node


def _corrections(node: Node, text: str) -> Iterator[tuple[int, str]]:
    """Yields what to insert where the grammar misses the second variable of ``$a/$b.gz``, or takes the line after a
    pipeline of three commands for further arguments."""
    is_lone = node.type == "$" and node.parent and not node.parent.type.endswith("expansion")
    if is_lone and (name := _NAME.match(text, node.end_byte)):
        yield from ((name.start(), "{"), (name.end(), "}"))
    if node.type in {"command", "file_redirect", "declaration_command"}:
        for left, right in pairwise(child for child in node.children if child.type != "comment"):
            if re.search(r"(?<!\\)\n", text[left.end_byte : right.start_byte + 1]):
                yield left.end_byte, ";"


def tokens(node: Node) -> list[Node]:
    """Returns the words of a command. The grammar makes a tree of those of a test."""
    words = []
    for child in node.children:
        if child.type in {"binary_expression", "unary_expression", "parenthesized_expression"}:
            words += tokens(child)
        else:
            words.append(child)
    return words


def has_list(node: Node) -> bool:
    """Whether a statement has ``&&`` or ``||`` outside any brackets."""
    is_sequence = node.type in {"pipeline", "redirected_statement", "heredoc_redirect"}
    return node.type in {"list", "&&", "||"} or (is_sequence and any(map(has_list, node.children)))
