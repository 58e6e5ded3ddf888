"""Turns a shell script into the simple commands that it runs, with the parser tree-sitter-bash. Nothing is run.

The rules do not see a syntax tree. They get a flat list of `Command`, and each command knows its surroundings::

    for url in $URLS; do
      curl -f "$url" | grep ok || echo failed
    done
    if [ $? -ne 0 ]; then exit 1; fi

    argv                  before  operator  keyword  blocks
    for url in $URLS              ;
    curl -f $url          ;       |                  do
    grep ok               |       ||                 do
    echo failed           ||      ;                  do
    (done)                ;       ;
    [ $? -ne 0 ]          ;       ;         if
    exit 1                ;       ;                  then
    (fi)                  ;       ;

- ``before`` and ``operator`` are the operators on either side of a command. A line break counts as ``;``.
- ``keyword`` marks the commands of a condition.
- ``blocks`` says what a command is nested in: ``then``, ``else`` or ``case`` for a branch, ``do`` for the body of a
  loop, ``function``, ``$(`` for a substitution, and ``{`` for a group. A group after ``&&`` or ``||`` has that
  operator instead.
- The end of a compound command, such as ``done``, is a command without arguments. It carries the pipe or the
  redirection of the whole block.

The ways to write one thing give the same commands: a function with one call stands where it is called, the script of
``sh -c`` follows that command, and a variable that has one literal value is replaced.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING

from pytest_k8sha.models.scripts import shell_syntax
from pytest_k8sha.models.scripts.shell_syntax import UnknownSyntax

if TYPE_CHECKING:
    from tree_sitter import Node

MAX_DEPTH = 40
MAX_COMMANDS = 2000
MAX_LENGTH = 200_000
"""A script that is nested deeper, or has more commands or characters, is not parsed."""

SHELLS = frozenset({"sh", "bash", "ash", "dash", "ksh", "zsh"})

_WRAPPERS = {"gosu": 1, "su-exec": 1} | dict.fromkeys(
    [
        "exec",
        "command",
        "time",
        "nohup",
        "env",
        "nice",
        "ionice",
        "timeout",
        "stdbuf",
        "tini",
        "dumb-init",
    ],
    0,
)
"""Programs that run another, with the number of operands before it. Options and numbers are not counted."""
# What may stand between a wrapper and its program: an option, a duration, NAME=value or a signal.
_WRAPPER_OPTION = re.compile(
    r"-.*|[\d.]+[smhd]?|\w+=.*|(?:SIG)?(?:KILL|TERM|INT)|\$\{?\w*TIMEOUT\S*", re.DOTALL
)
_VARIABLE = re.compile(r"\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)\})", re.ASCII)
# Matches a word that is not the expansion of a variable, and the NAME in ${NAME:=default}, which assigns it.
_BARE_NAME = re.compile(r"(?<![\w$])(?<!\$\{)\w+|(?<=\$\{)\w+(?=:?=)")
_INDENTED_VARIABLE = re.compile(r"(?m)^ *\$\{?([A-Za-z_]\w*+)(?![:=?+-])")
_SIMPLE = frozenset(
    {"command", "declaration_command", "unset_command", "test_command", "variable_assignments"}
)
_SEQUENCES = frozenset(
    {"list", "pipeline", "redirected_statement", "elif_clause", "else_clause", "do_group"}
)
_COMPOUND = frozenset(
    {"if_statement", "while_statement", "for_statement", "c_style_for_statement", "case_statement"}
)
_RESERVED = frozenset({"then", "elif", "else", "fi", "do", "done", "esac", "}"})

Block = tuple[str, int]
"""The keyword that opens a branch, a loop, a group or a function, and a number that is unique in the script."""


@dataclass(eq=False)
class Command:
    """A simple command. Its arguments have no quotes, and their substitutions and unknown variables are not expanded.
    The end of a compound command, such as ``fi``, is a command without arguments."""

    arguments: list[str] = field(default_factory=list)
    line: int = 0
    """From 0."""
    blocks: tuple[Block, ...] = ()
    """The compound commands and substitutions that it is in, the outermost first."""
    keyword: str = ""
    """``if``, ``elif``, ``while`` or ``until``, if it is part of a condition."""
    before: str = ""
    operator: str = ";"
    """The operator that follows it: ``;``, ``|``, ``&&``, ``||`` or ``&``. ``before`` is the one that precedes it."""
    next: Command | None = field(default=None, repr=False)
    assignments: dict[str, str] = field(default_factory=dict)
    output: str = ""
    """The file that its standard output is redirected to."""
    variables: list[str] = field(default_factory=list)
    """The variables without a default in its arguments and assignments."""
    input_variables: list[str] = field(default_factory=list)
    """Those in its redirections and here-documents."""
    input: str = ""
    """The text of its here-document or here-string."""
    escaped: list[str] = field(default_factory=list)
    """The arguments that start with a ``$`` after a backslash."""
    is_negated: bool = False
    end: Command | None = field(default=None, repr=False)
    """The end of the innermost compound command that it is in."""
    shell: Command | None = field(default=None, repr=False)
    """The ``sh -c`` of the script that runs it. That shell has options of its own."""

    @cached_property
    def argv(self) -> list[str]:
        """The arguments without wrappers such as ``exec`` and ``timeout 5``."""
        return unwrap(self.arguments)

    @cached_property
    def program(self) -> str:
        """The name of its program, without the directory; empty if it runs none."""
        return self.argv[0].rpartition("/")[2] if self.argv else ""

    @property
    def is_end_of_block(self) -> bool:
        """Whether it runs nothing, and stands for a word such as ``fi`` or ``done``."""
        return not self.arguments and not self.assignments

    @property
    def pipeline(self) -> list[Command]:
        """This command, and those that its output is piped to."""
        commands = [self]
        while True:
            writer = commands[-1].writer
            if writer.operator != "|" or not writer.next:
                return commands
            commands.append(writer.next)

    @property
    def writer(self) -> Command:
        """The command whose pipe or redirection gets its output: itself, or the end of a compound command around it."""
        command = self
        while (
            command.end and command.operator == ";" and not command.output and not command.keyword
        ):
            command = command.end

        if command.operator == "|" or command.output:
            return command
        return self

    @property
    def condition(self) -> list[str]:
        """The operands of ``test``, ``[`` or ``[[``; empty for another program."""
        if self.program not in {"[", "[[", "test"}:
            return []
        return [a for a in self.argv[1:] if a not in {"]", "]]"}]

    def option(self, *names: str) -> str:
        """Returns the value of an option in any of the forms ``-f x``, ``-fx``, ``--file x`` and ``--file=x``.

        The last value counts. `flag_value` does not know the form ``-fx``, or the value ``-`` for standard output.
        """
        value = ""
        for argument, following in zip(self.argv[1:], [*self.argv[2:], ""], strict=False):
            for name in names:
                prefix = f"{name}=" if name.startswith("--") else name
                if argument == name:
                    value = following or value
                elif argument.startswith(prefix):
                    value = argument.removeprefix(prefix).removeprefix("=")
        return value

    def has_flag(self, letter: str, *names: str) -> bool:
        """Whether it has an option in any of the forms ``-f``, ``-sf`` and ``--fail``."""
        return any(
            a in names or (re.fullmatch(r"-[a-zA-Z]+", a) and letter in a) for a in self.argv[1:]
        )


def unwrap(arguments: list[str]) -> list[str]:
    """Returns a command line without the wrappers at its start."""
    start = 0
    while start < len(arguments):
        operands = _WRAPPERS.get(arguments[start].rpartition("/")[2])
        if operands is None:
            break
        if arguments[start : start + 2] in (["command", "-v"], ["command", "-V"]):
            break  # it only looks the program up

        start += 1 + operands
        while start < len(arguments) and _WRAPPER_OPTION.fullmatch(arguments[start]):
            start += 1
    return arguments[start:]


def shell_options(argv: Sequence[str]) -> tuple[list[str], bool]:
    """Returns the options on the command line of a shell, and whether the argument after them is a script."""
    options: list[str] = []
    for argument in argv[1:]:
        # Such as pipefail in `-eo pipefail`.
        is_value_of_option = options and re.fullmatch(r"[-+]\w*o", options[-1])
        if not argument.startswith(("-", "+")) and not is_value_of_option:
            return options, any(re.fullmatch(r"-\w*c\w*", option) for option in options)
        options.append(argument)
    return options, False


@lru_cache(maxsize=256)
def parse(text: str, environment: tuple[tuple[str, str], ...] = ()) -> tuple[Command, ...] | None:
    """Returns the commands of a script in the order of their start; None if its syntax is not understood,
    or if it is too large. ``environment`` has the names and values of the variables that are known."""
    try:
        return tuple(_Reader(text, environment).read(_Context()))
    except UnknownSyntax, RecursionError:
        return None


@dataclass(frozen=True)
class _Context:
    """What the commands at one place of a script have in common."""

    blocks: tuple[Block, ...] = ()
    keyword: str = ""
    is_negated: bool = False
    end: Command | None = None
    shell: Command | None = None
    first_line: int = 0


class _Reader:
    """Walks the syntax tree of one script, and collects its commands."""

    def __init__(
        self, text: str, environment: Iterable[tuple[str, str]] = (), length: int = MAX_LENGTH
    ) -> None:
        """``length`` is the number of characters that the script, and the scripts in it, may have together."""
        self.length = length - len(text)
        if self.length < 0:
            raise UnknownSyntax

        self.text, self.root, nodes = shell_syntax.parse(text)
        self.commands: list[Command] = []
        self.last: Command | None = None
        # How often each name occurs without a $. Any such occurrence may assign the variable.
        self.mentions = Counter(_BARE_NAME.findall(text))
        self.environment = [(name, value) for name, value in environment if not self.mentions[name]]
        # The literal value of each variable, with the blocks in which it has that value.
        self.values = {
            name: (value, _Context().blocks)
            for name, value in self.environment
            if _is_literal(value)
        }
        # A function that is defined once and called once is read where it is called.
        calls = Counter(self.source(node) for node in nodes if node.type == "command_name")
        functions = [
            (self.source(n.named_children[0]), n) for n in nodes if n.type == "function_definition"
        ]
        definitions = Counter(name for name, _ in functions)
        self.inlined = {
            name: node for name, node in functions if calls[name] == definitions[name] == 1
        }

    def read(self, context: _Context) -> list[Command]:
        self.statements(self.root.children, context)
        return self.commands

    def source(self, node: Node) -> str:
        return self.text[node.start_byte : node.end_byte]

    def statements(self, nodes: Sequence[Node], context: _Context) -> None:
        """Reads the nodes from left to right, because the grammar groups lists and redirections unlike a shell."""
        inner = context
        pending = list(reversed(nodes))
        while pending:
            node = pending.pop()
            if node.type in _SEQUENCES:
                if node.children[0].type.endswith("_redirect"):  # it has no command
                    self.add(node, inner)
                pending += reversed(node.children)
            elif node.type in {"|", "|&", "&&", "||", "&"} and self.last:
                self.last.operator = node.type.replace("|&", "|")
            elif node.type in {"if", "elif", "while", "until"}:
                inner = replace(context, keyword=node.type)
            elif node.type in {"then", "else", "do"}:
                inner = _inside(replace(context, keyword=""), node.type, node)
            elif node.type.endswith("_redirect"):
                self.redirect(node, self.last or self.add(node, inner), inner)
            else:
                self.statement(node, inner)

    def statement(self, node: Node, context: _Context) -> None:
        """Reads one statement: a simple command, a compound command, or the definition of a function."""
        if node.type in _SIMPLE or node.type == "variable_assignment":
            self.simple(node, context)
        elif node.type == "negated_command":
            self.statements(node.children, replace(context, is_negated=not context.is_negated))
        elif node.type == "case_item":
            self.statements(node.children, _inside(context, "case", node))
        elif node.type == "function_definition":
            if self.source(node.named_children[0]) not in self.inlined:
                self.compound(node, node.children, _inside(context, "function", node), context)
        elif node.type in _COMPOUND:
            self.compound(node, node.children, context, context)
        elif node.type in {"subshell", "compound_statement"}:
            body = [child for child in node.named_children if child.type != "comment"]
            if node.children[0].type == "((":
                self.token(node, self.add(node, context).input_variables, context)
            elif len(body) == 1 and not shell_syntax.has_list(body[0]):
                # The brackets change nothing.
                self.statements(node.children, context)
            else:
                inner = _group(context, self.last.operator if self.last else "", node)
                self.compound(node, node.children, inner, context)
        elif node.is_named:  # such as the subject of case
            self.token(node, [], context)

    def compound(
        self, node: Node, children: Sequence[Node], inner: _Context, outer: _Context
    ) -> None:
        """Reads a compound command, and adds the command that stands for its end."""
        end = Command()
        if node.type.endswith("for_statement"):
            head = self.add(node, outer)
            children = children[-1:]
            head.arguments = self.arguments(
                [n for n in node.children[:-1] if n.type != ";"], head, outer
            )

        self.statements(children, replace(inner, end=end))
        self.add(node.children[-1], outer, end)

    def add(self, node: Node, context: _Context, command: Command | None = None) -> Command:
        """Appends a command at a node, and links it to the previous one. Raises `UnknownSyntax` if the script is too
        large."""
        if len(self.commands) > MAX_COMMANDS or self.length < 0:
            raise UnknownSyntax

        command = command or Command()
        command.line = context.first_line + node.start_point[0]
        command.blocks = context.blocks
        command.keyword = context.keyword
        command.is_negated = context.is_negated
        command.end = context.end
        command.shell = context.shell
        if self.last:
            self.last.next = command
            command.before = self.last.operator

        self.commands.append(command)
        self.last = command
        return command

    def simple(self, node: Node, context: _Context) -> None:
        """Reads a simple command. The only call of a function is replaced with its body."""
        if node.type == "command" and (
            function := self.inlined.get(self.source(node.child_by_field_name("name") or node))
        ):
            self.statements(function.named_children[1:], context)
            self.arguments(node.children, self.last or Command(), context)
            return

        command = self.add(node, context)
        parts = [node] if node.type == "variable_assignment" else shell_syntax.tokens(node)
        while parts and parts[0].type == "variable_assignment":
            name, _, value = self.token(parts.pop(0), command.variables, context).partition("=")
            command.assignments[re.split(r"[+\[]", name)[0]] = value

        command.arguments = self.arguments(parts, command, context)
        if parts and self.source(parts[0]) in _RESERVED:
            raise UnknownSyntax
        if command.before not in {"&&", "||"}:
            self.remember(command)
        if parts and parts[-1].type == "subshell":  # time ( … )
            self.statement(parts[-1], context)

        self.inner_script(command, node, context)

    def remember(self, command: Command) -> None:
        """Records the literal values that a command assigns.

        A variable keeps its value within its block if nothing else names it, as ``read`` or ``for`` would."""
        pairs = [] if command.arguments else list(command.assignments.items())
        if command.arguments[:1] in (["export"], ["readonly"]):
            pairs = [argument.partition("=")[::2] for argument in command.arguments[1:]]
        self.values |= {
            name: (v, command.blocks)
            for name, v in pairs
            if self.mentions[name] == 1 and _is_literal(v)
        }

    def inner_script(self, command: Command, node: Node, context: _Context) -> None:
        """If a command is a shell with a script in ``-c`` or on its input, reads that script as a block after it."""
        argv = unwrap(command.arguments)
        options, has_script = shell_options(argv)
        reads_input = command.input and len(argv) == len(options) + 1
        if not argv or argv[0].rpartition("/")[2] not in SHELLS or not (has_script or reads_input):
            return

        end = Command()
        text = argv[len(options) + 1] if has_script else command.input
        line = max(context.first_line + node.end_point[0] - text.count("\n"), command.line)
        inner = replace(
            _group(context, command.before, node), end=end, shell=command, first_line=line
        )
        try:
            reader = _Reader(text, self.environment, self.length)
            self.commands += reader.read(inner)
        except UnknownSyntax:
            self.length -= len(text)
            return

        self.length = reader.length
        self.add(node, context, end)

    def redirect(self, node: Node, command: Command, context: _Context) -> None:
        """Reads a redirection of a command. The grammar puts the arguments that follow it inside its node."""
        operator = next(child.type for child in node.children if not child.is_named)
        parts = [child for child in node.named_children if child.type != "file_descriptor"]
        if node.type == "heredoc_redirect":
            self.here_document(node, parts, command, context)
            return

        target = self.token(parts[0], command.input_variables, context) if parts else ""
        is_standard_output = re.match(r"1?\D", self.source(node))
        if operator == "<<<":
            command.input = target
        elif operator in {">", ">>", ">|", "&>", "&>>"} and is_standard_output:
            command.output = target

        command.arguments += self.arguments(parts[1:], command, context)

    def here_document(
        self, node: Node, parts: list[Node], command: Command, context: _Context
    ) -> None:
        """Reads a here-document. The grammar puts the rest of its line inside its node."""
        arguments = node.children_by_field_name("argument")
        command.arguments += self.arguments(arguments, command, context)

        rest_of_line = [child for child in node.children if not child.type.startswith("heredoc_")]
        self.statements(rest_of_line, context)

        for part in parts:
            if part.type != "heredoc_body":
                continue

            command.input = self.token(part, command.input_variables, context)
            # The grammar misses a variable after an indentation. With a quoted delimiter, none is expanded.
            if re.fullmatch(r"\w+", self.source(parts[0])):
                command.input_variables += _INDENTED_VARIABLE.findall(self.source(part))

        if command is self.last and command.input:
            self.inner_script(command, node, context)

    def arguments(self, nodes: Iterable[Node], command: Command, context: _Context) -> list[str]:
        """Returns the words among the nodes, and reads the redirections between them."""
        arguments: list[str] = []
        for node in nodes:
            if node.type.endswith("_redirect"):
                self.redirect(node, command, context)
            elif node.type not in {"comment", "subshell"}:
                text = self.token(node, command.variables, context)
                source = self.source(node)
                # The shell splits the value of a variable without quotes into words.
                arguments += text.split() if _VARIABLE.fullmatch(source) else [text]
                if source.lstrip('"').startswith("\\$"):
                    command.escaped.append(text)
        return arguments

    def token(self, node: Node, variables: list[str], context: _Context) -> str:
        """Returns a word without its quotes, and adds the variables that it expands to ``variables``."""
        text = self.source(node)
        if node.type in {"command_substitution", "process_substitution"}:
            last = self.last
            self.last = None
            inner = replace(_inside(context, "$(", node), keyword="", is_negated=False, end=None)
            self.statements(node.children, inner)
            self.last = last
            return text

        if node.type.endswith("expansion"):
            match = _VARIABLE.fullmatch(text.strip())
            if match:
                variables.append(name := match[1] or match[2])
                value, blocks = self.values.get(name, (match[0], ()))
                self.length -= len(value) - len(match[0])
                if context.blocks[: len(blocks)] != blocks:
                    return text
                return text.replace(match[0], value)

            for child in node.named_children:
                self.token(child, [], context)
            return text
        if node.type in {"raw_string", "ansi_c_string"}:
            return text[text.index("'") + 1 : -1]

        parts = []
        position = node.start_byte
        for child in node.children:
            if child.type not in {"string_content", "heredoc_content"}:
                parts.append(_unescape(self.text[position : child.start_byte], node))
                is_quote = child.type == '"'
                position = child.end_byte
                parts.append(
                    self.source(child)[:-1] if is_quote else self.token(child, variables, context)
                )

        return "".join([*parts, _unescape(self.text[position : node.end_byte], node)])


def _inside(context: _Context, keyword: str, node: Node) -> _Context:
    """Returns the context inside a block that ``keyword`` opens at a node."""
    if len(context.blocks) > MAX_DEPTH:
        raise UnknownSyntax
    return replace(context, blocks=(*context.blocks, (keyword, node.start_byte)))


def _group(context: _Context, before: str, node: Node) -> _Context:
    """Returns the context inside a group. A group after ``&&`` or ``||`` is a branch."""
    return _inside(context, before if before in {"&&", "||"} else "{", node)


def _unescape(text: str, node: Node) -> str:
    """Removes the backslashes that the shell removes: in double quotes only some, and elsewhere all."""
    escaped = r'[$`"\\]' if node.type in {"string", "heredoc_body"} else "."
    if "\\" not in text:
        return text
    return re.sub(rf"\\(?:\n|({escaped}))", r"\1", text)


def _is_literal(value: str) -> bool:
    return 0 < len(value) < 200 and not re.search(r"[$`(]", value)
