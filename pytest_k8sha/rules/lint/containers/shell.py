"""Splits a shell script into simple commands. Nothing is run or expanded.

`shlex` cannot do this: it drops the quoting that decides whether a variable is expanded, and knows neither
here-documents nor command substitution.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from functools import cached_property, lru_cache
from itertools import count

MAX_DEPTH = 40
MAX_COMMANDS = 2000
MAX_LENGTH = 200_000
"""A script that is nested deeper, or has more commands or characters, is not parsed."""

_BLANK = re.compile(r"(?:[ \t\r]+|\\\n|#[^\n]*)*")
_OPERATOR = re.compile(r"&&|\|\||;;&?|;&|\|&?|;|&(?!>)|\n|\(\(?|\)")
_REDIRECTION = re.compile(r"(\d*)(<<<|<<-?|&>>?|[<>]&|>[>|]|<>|[<>](?!\())")
_PLAIN = re.compile(r"[^ \t\r\n|&;()<>'\"`$\\]+")
_QUOTED = re.compile(r"[^\"'`$\\}]+")
_ANSI_C = re.compile(r"\$'(?:[^'\\]|\\.)*'", re.DOTALL)
_VARIABLE = re.compile(r"\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)\})", re.ASCII)
_ASSIGNMENT = re.compile(r"([A-Za-z_]\w*)(?:\[[^]]{0,500}\])?\+?=", re.ASCII)
_CASE_PATTERN = re.compile(r"(?:\s|#[^\n]*+)*+(?:in\s(?:\s|#[^\n]*+)*+)?(?:(?=esac\b)|[^)]*\))")
_PARENTHESES = re.compile(r"[ \t]*\([ \t]*\)")
_WRAPPERS = {"exec": 0, "time": 0, "nohup": 0, "env": 0, "nice": 0, "ionice": 0, "timeout": 0, "gosu": 1, "su-exec": 1}
"""Programs that run another, with the number of operands before it. Options and numbers are not counted."""
_WRAPPER_OPTION = re.compile(r"-.*|[\d.]+[smhd]?|\w+=.*|KILL|TERM", re.DOTALL)

Block = tuple[str, int]
"""The keyword that opens a branch, a loop, a group or a function, and a number that is unique in the script."""


@dataclass(eq=False)
class Command:
    """A simple command. Its arguments have no quotes, and their variables and substitutions are not expanded. The end
    of a compound command, such as ``fi``, is a command without arguments."""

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

    @cached_property
    def argv(self) -> list[str]:
        """The arguments without wrappers such as ``exec`` and ``timeout 5``."""
        return unwrap(self.arguments)

    @cached_property
    def program(self) -> str:
        return self.argv[0].rpartition("/")[2] if self.argv else ""

    @property
    def pipeline(self) -> list[Command]:
        """This command, and those that its output is piped to."""
        commands = [self]
        while commands[-1].operator == "|" and commands[-1].next:
            commands.append(commands[-1].next)
        return commands

    def option(self, *names: str) -> str:
        """Returns the value of an option in any of the forms ``-f x``, ``-fx``, ``--file x`` and ``--file=x``."""
        for argument, following in zip(self.argv[1:], [*self.argv[2:], ""], strict=False):
            for name in names:
                if argument == name:
                    return following
                if argument.startswith(prefix := f"{name}=" if name.startswith("--") else name):
                    return argument.removeprefix(prefix).removeprefix("=")
        return ""


def unwrap(arguments: list[str]) -> list[str]:
    """Returns a command line without the wrappers at its start."""
    start = 0
    while start < len(arguments) and (operands := _WRAPPERS.get(arguments[start].rpartition("/")[2])) is not None:
        start += 1 + operands
        while start < len(arguments) and _WRAPPER_OPTION.fullmatch(arguments[start]):
            start += 1
    return arguments[start:]


@lru_cache(maxsize=256)
def parse(text: str) -> tuple[Command, ...] | None:
    """Returns the commands of a script in the order of their start; None if its syntax is not understood,
    or if it is too large."""
    if len(text) > MAX_LENGTH:
        return None
    parser = _Parser(text)
    try:
        parser.commands_until("")
    except _UnknownSyntax:
        return None
    return tuple(parser.commands)


class _UnknownSyntax(Exception):
    pass


class _Parser:
    def __init__(self, text: str) -> None:
        self.text, self.position, self.end = text, 0, len(text)
        self.commands: list[Command] = []
        self._blocks: list[Block] = []
        self._numbers = count()
        self._documents: list[tuple[Command, str, bool]] = []
        self._depth = 0
        self._counted = 0, 0

    def commands_until(self, closer: str) -> None:
        """Reads commands up to ``)``, or up to the end if ``closer`` is empty."""
        outer = len(self._blocks)
        command: Command | None = None
        previous: Command | None = None
        keyword, group = "", "{"

        def current() -> Command:
            nonlocal command, previous
            if len(self.commands) > MAX_COMMANDS:
                raise _UnknownSyntax
            if command is None:
                command = Command([], self._line(), tuple(self._blocks), keyword, previous.operator if previous else "")
                self.commands.append(command)
                if previous:
                    previous.next = command
                previous = command
            return command

        while self._take(_BLANK) and self.position < self.end:
            if redirection := self._take(_REDIRECTION):
                self._redirect(current(), *redirection.groups())
            elif match := self._take(_OPERATOR):
                operator = match[0]
                if operator == "((":
                    self._arithmetic()
                    current()
                elif operator == "(":
                    self._open(group)
                    group = "{"
                elif operator == ")" and len(self._blocks) == outer and closer:
                    return
                elif operator == ")":
                    self._close(outer)
                    command = None
                    current()
                else:
                    if command:
                        command.operator = ";" if operator[0] in ";\n" else operator.replace("|&", "|")
                    command = None
                    if operator == "\n":
                        self._here_documents()
                    elif operator.startswith((";;", ";&")):
                        self._close(outer)
                        self._case_branch()
            elif command is not None and (command.arguments or command.assignments):
                self._argument(command)
            elif (name := self._reserved()) in {"if", "elif", "while", "until"}:
                keyword = name
                if name == "elif":
                    self._close(outer)
            elif name in {"then", "else", "do", "{"}:
                if name == "else":
                    self._close(outer)
                self._open(group if name == "{" else name)
                command, keyword, group = None, keyword if name == "{" else "", "{"
            elif name in {"fi", "done", "esac", "}"}:
                self._close(outer)
                command = None
                current()
            elif name == "case":
                self._take(_BLANK)
                self._token([])
                self._case_branch()
            elif name == "function":
                group = name
            elif name != "!":
                self._argument(current())
        if closer or len(self._blocks) != outer:
            raise _UnknownSyntax

    def _reserved(self) -> str:
        """Consumes and returns a reserved word. The head of a function counts as ``function``."""
        start = self.position
        name = match[0] if (match := self._take(_PLAIN)) else ""
        if name == "function":
            self._take(_BLANK)
            self._take(_PLAIN)
        if (name and "=" not in name and self._take(_PARENTHESES)) or name == "function":
            return "function"
        if name in {"if", "elif", "while", "until", "then", "else", "do", "fi", "done", "case", "esac", "{", "}", "!"}:
            return name
        self.position = start
        return ""

    def _argument(self, command: Command) -> None:
        assignment = None if command.arguments else self._take(_ASSIGNMENT)
        start = self.position
        token = self._token(command.variables, array=bool(assignment))
        if assignment:
            command.assignments[assignment[1]] = token
            return
        if self.position == start:
            raise _UnknownSyntax
        command.arguments.append(token)
        while command.arguments[0] == "[[" and command.arguments[-1] != "]]":  # operators are operands in here
            self._take(_BLANK)
            start = self.position
            command.arguments.append(self._token(command.variables))
            if self.position == start:
                command.arguments[-1] = self._character()

    def _redirect(self, command: Command, descriptor: str, operator: str) -> None:
        self._take(_BLANK)
        start = self.position
        target = self._token(command.input_variables)
        if operator in {"<<", "<<-"}:
            self._documents.append((command, target, target == self.text[start : self.position]))
        elif operator in {">", ">>", ">|", "&>", "&>>"} and descriptor in {"", "1"}:
            command.output = target

    def _here_documents(self) -> None:
        documents, self._documents, end = self._documents, [], self.end
        for command, delimiter, expanded in documents:
            match = re.compile(rf"^\t*{re.escape(delimiter)}$", re.MULTILINE).search(self.text, self.position, end)
            if match is None:
                raise _UnknownSyntax
            if expanded:
                self.end = match.start()
                self._quoted(command.input_variables, "")
            self.position, self.end = match.end(), end

    def _token(self, variables: list[str], *, array: bool = False) -> str:
        """Reads one word of the shell, and adds the variables that it expands to ``variables``."""
        parts: list[str] = []
        while self.position < self.end:
            start, character = self.position, self.text[self.position]
            if match := self._take(_PLAIN) or self._take(_ANSI_C):
                parts.append(match[0])
            elif character in "$`":
                parts.append(self._expansion(variables))
            elif character == "'":
                self.position = self._find("'", start + 1) + 1
                parts.append(self.text[start + 1 : self.position - 1])
            elif character == '"':
                self.position += 1
                parts.append(self._quoted(variables, '"'))
            elif character == "\\":
                self.position += 1
                parts.append(self._character().replace("\n", ""))
            elif self.text.startswith(("<(", ">("), start):
                self.position += 2
                self._substitution(")")
                parts.append(self.text[start : self.position])
            elif character == "(" and (parts[-1].endswith("=") if parts else array):
                self.position += 1
                self._quoted(variables, ")")
                parts.append(self.text[start : self.position])
            else:
                break
        return "".join(parts)

    def _quoted(self, variables: list[str], closer: str) -> str:
        """Reads text in which only substitutions are special, up to ``closer``, or up to the end if that is empty."""
        self._descend()
        parts = []
        while closer or self.position < self.end:
            if closer != ")" and (match := self._take(_QUOTED)):
                parts.append(match[0])
            elif self.text.startswith(("$", "`"), self.position, self.end):
                parts.append(self._expansion(variables))
            elif (character := self._character()) == closer:
                break
            elif character == "\\":
                parts.append(self._character().replace("\n", ""))
            elif character == '"' and closer:
                parts.append(self._quoted(variables, '"'))
            else:
                parts.append(character)
        self._depth -= 1
        return "".join(parts)

    def _expansion(self, variables: list[str]) -> str:
        start = self.position
        if match := self._take(_VARIABLE):
            variables.append(match[1] or match[2])
        elif self.text[start] == "`":
            end, self.position, self.end = self.end, start + 1, self._find("`", start + 1)
            self._substitution("")
            self.position, self.end = self.end + 1, end
        elif self.text.startswith("$((", start):
            self.position += 3
            self._arithmetic()
        elif self.text.startswith("$(", start):
            self.position += 2
            self._substitution(")")
        elif self.text.startswith("${", start):
            self.position += 2
            self._quoted([], "}")
        else:
            self.position += 2 if self.text.startswith(("$$", "$#"), start) else 1
        return self.text[start : self.position]

    def _substitution(self, closer: str) -> None:
        self._descend()
        self._open("$(")
        self.commands_until(closer)
        self._blocks.pop()
        self._depth -= 1

    def _arithmetic(self) -> None:
        depth = 2
        while depth:
            depth += {"(": 1, ")": -1}.get(self._character(), 0)

    def _case_branch(self) -> None:
        if not self._take(_CASE_PATTERN):
            raise _UnknownSyntax
        self._open("case")

    def _open(self, keyword: str) -> None:
        if len(self._blocks) > MAX_DEPTH:
            raise _UnknownSyntax
        self._blocks.append((keyword, next(self._numbers)))

    def _close(self, outer: int) -> None:
        if len(self._blocks) <= outer:
            raise _UnknownSyntax
        self._blocks.pop()

    def _descend(self) -> None:
        self._depth += 1
        if self._depth > MAX_DEPTH:
            raise _UnknownSyntax

    def _take(self, pattern: re.Pattern[str]) -> re.Match[str] | None:
        if match := pattern.match(self.text, self.position, self.end):
            self.position = match.end()
        return match

    def _character(self) -> str:
        if self.position >= self.end:
            raise _UnknownSyntax
        self.position += 1
        return self.text[self.position - 1]

    def _find(self, character: str, start: int) -> int:
        if (index := self.text.find(character, start, self.end)) < 0:
            raise _UnknownSyntax
        return index

    def _line(self) -> int:
        position, line = self._counted
        self._counted = self.position, line + self.text.count("\n", position, self.position)
        return self._counted[1]
