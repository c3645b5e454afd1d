"""Joins the modules of the built-in page into one script, and its style sheets into one.

A browser then needs one request for each, instead of one for each file: on a slow connection each round trip counts.
The source has no build step, because the daemon does this when it starts. What could change its meaning is refused.
"""

import os
import re
from pathlib import Path

__all__ = ["bundle_modules", "bundle_styles"]

_STRING = r""" "(?:[^"\\\n]|\\.)*" | '(?:[^'\\\n]|\\.)*' """
_SPECIAL = r"""["'`/]|import\b(?!\$)|export\b(?!\$)"""
_IN_CODE, _IN_TEMPLATE = re.compile(_SPECIAL), re.compile(_SPECIAL + "|[{}]")
_COMMENT = re.compile(r"//[^\n\u2028\u2029]*|/\*.*?\*/", re.DOTALL)
_SPACING = re.compile(
    r"(?<=[,{(\[])\n[ \n]*|(?<=\n)[ \n]+|(?<=[,:;?{*)])[ ]|(?<= =)[ ]|(?<==>|&&|\|\||==)[ ]|[ ](?=[{}=(?:]|&&|\|\|)"
    r"|(?<=[\w\]])[ ](?=[-+*<>] )|(?<= [-+<>])[ ](?=\w)"
)
"""Line breaks that can't end a statement, indentation, and the spaces beside common punctuation that can't become a
part of another token."""
_LITERAL = re.compile(
    rf"{_STRING} | [`}}] (?:[^`\\$] | \\. | \$(?!\{{))* (?:` | \$\{{)"
    r"| /(?!\*) (?:[^/\\[\n] | \\. | \[(?:[^]\\\n]|\\.)*])+ /",
    re.DOTALL | re.VERBOSE,
)
"""A string, the text of a template literal up to its end or its next expression, or a regular expression."""
_NO_NAME = r"(?<![\w$#])(?<![^.]\.)"
"""What follows is not the end of a longer name, nor a property."""
_KEYWORD = re.compile(_NO_NAME)
_BEFORE_CONDITION = re.compile(rf"{_NO_NAME}(?:if|for|for await|while) ?$")
_BEFORE_EITHER = re.compile(rf"(?:\}}|\+\+|--|{_NO_NAME}(?:of|break|continue|debugger)) ?$")
_BEFORE_REGEX = re.compile(
    rf"(?:[-+*/%&|^!~<>=?:;,([{{]|\.\.\.|{_NO_NAME}"
    r"(?:await|case|delete|do|else|extends|in|instanceof|new|return|throw|typeof|void|yield)) ?$"
)
_IMPORT = re.compile(r'import \{([\w$\s,]*)\} from "(\.\.?/[\w/.-]+)";')
_EXPORT = re.compile(r"export (?=(?:async function|function|class|const) ([\w$]+))")
_STYLE = re.compile(
    rf'/\*.*?\*/ | {_STRING} | @import\ "(?P<file>[\w/.-]+)";\n? | (?P<other> @import | url\((?!"?data:) )',
    re.DOTALL | re.VERBOSE | re.IGNORECASE,
)


def bundle_modules(entry: Path) -> str:
    """Return a script that does the same as the module ``entry`` with all modules that it imports.

    It has no comments and less spacing. Each module becomes a function that returns what it exports. A module can
    begin with lines such as ``import {..} from "../file.js";``, and have ``export`` before a function, a class or a
    ``const`` with one name.

    :raises ValueError: a module has another import or export, imports itself through others, or has a ``/`` that can
        be a division as well as a regular expression.
    """
    modules: dict[Path, _Module] = {}
    _Module(entry.resolve(), (), modules)
    if len(modules) == 1:
        return entry.read_text(encoding="utf-8")
    prefix = "$"
    while any(re.search(rf"{re.escape(prefix)}\d", each.source) for each in modules.values()):
        prefix += "$"
    variables = {path: f"{prefix}{index}" for index, path in enumerate(modules)}
    script = []
    for path, module in modules.items():
        script.append(f"// {os.path.relpath(path, entry.resolve().parent)}\nconst {variables[path]} = (() => {{")
        script.extend(f"const {{{names}}} = {variables[file]};" for names, file in module.imports)
        script.append(f"{''.join(module.code).strip()}\nreturn {{ {', '.join(module.exports)} }};\n}})();")
    return "\n".join(script) + "\n"


class _Module:
    """Reads the module at ``path``, and adds it to ``modules`` after those that it imports."""

    def __init__(self, path: Path, importing: tuple[Path, ...], modules: dict[Path, "_Module"]) -> None:
        self._chain = (*importing, path)
        if path in importing:
            raise ValueError(f"{path.name} imports itself: {' > '.join(each.name for each in self._chain)}")
        self._path, self._modules = path, modules
        self.source = path.read_text(encoding="utf-8")
        self.imports: list[tuple[str, Path]] = []
        self.exports: list[str] = []
        self.code: list[str] = []
        self._scan()
        modules[path] = self

    def _scan(self) -> None:
        source, at = self.source, 0
        bare = ";"  # The code so far, with "0" for each literal.
        braces: list[str] = []  # Those that are open within template literals: "${" or "{".
        while found := (_IN_TEMPLATE if braces else _IN_CODE).search(source, at):
            self.code.append(_SPACING.sub("", source[at : found.start()]))
            bare += self.code[-1]
            at, text = found.start(), found[0]
            if comment := _COMMENT.match(source, at):
                # A line break can end a statement, even in a comment.
                at, text = comment.end(), "\n" if re.search("[\n\u2028\u2029]", comment[0]) else " "
            elif text.isalpha() and _KEYWORD.match(bare, len(bare)):
                at, text = self._import_or_export(at, is_first=not bare[1:].strip()), ""
            elif text.isalpha() or (text == "/" and source[at : at + 2] != "/*" and self._divides(bare, at)):
                at = found.end()
            elif text == "{" or (text == "}" and braces.pop() == "{"):
                braces += ["{"] if text == "{" else []
                at = found.end()
            elif literal := _LITERAL.match(source, at):
                self.code.append(literal[0])
                is_open = literal[0].endswith("${")
                braces += ["${"] if is_open else []
                at, bare = literal.end(), bare + ("{" if is_open else "0")
                continue
            else:
                raise _refusal(self._path, source, at, "close the string, comment or regular expression")
            self.code.append(text)
            bare += text
        self.code.append(_SPACING.sub("", source[at:]))

    def _divides(self, bare: str, at: int) -> bool:
        """Return whether the ``/`` at the index ``at``, after the code ``bare``, begins no regular expression."""
        bare = bare.rstrip()
        is_parenthesis = bare.endswith(")")
        end, depth = len(bare) - is_parenthesis, int(is_parenthesis)
        while depth and end:
            end -= 1
            depth += {")": 1, "(": -1}.get(bare[end], 0)
        before = " ".join(bare[:end].rsplit(maxsplit=2)[-2:])[-20:].replace(". ", ".")
        if is_parenthesis:
            return not _BEFORE_CONDITION.search(before)
        if _BEFORE_EITHER.search(before):
            raise _refusal(self._path, self.source, at, "put the dividend or the regular expression in parentheses")
        return not _BEFORE_REGEX.search(before)

    def _import_or_export(self, at: int, *, is_first: bool) -> int:
        """Record the import or the export at the index ``at`` of the source, and return the index after it."""
        if found := _EXPORT.match(self.source, at):
            self.exports.append(found[1])
            return found.end()
        if not is_first or not (found := _IMPORT.match(self.source, at)):
            advice = "use import {..} from before all other code, or export before a declaration"
            raise _refusal(self._path, self.source, at, advice)
        path = (self._path.parent / found[2]).resolve()
        module = self._modules.get(path) or _Module(path, self._chain, self._modules)
        names = [each.split() for each in found[1].split(",") if each.strip()]
        for name, *_ in names:
            if name not in module.exports:
                raise _refusal(self._path, self.source, at, f"{found[2]} needs an export for {name} alone")
        self.imports.append((", ".join(": ".join(each[::2]) for each in names), path))
        return found.end()


def bundle_styles(entry: Path, importing: tuple[Path, ...] = ()) -> str:
    """Return the style sheet ``entry`` with the content of those that it imports, and without the text of comments.

    :raises ValueError: a style sheet has an import other than ``@import "file.css";``, imports itself, or has a URL.
    """
    source, chain = entry.read_text(encoding="utf-8"), (*importing, entry.resolve())

    def replace(found: re.Match[str]) -> str:
        if found["other"] or (found["file"] and (entry.parent / found["file"]).resolve() in chain):
            raise _refusal(entry, source, found.start(), 'use @import "file.css"; without a cycle, and only data: URLs')
        if found["file"]:
            return bundle_styles(entry.parent / found["file"], chain)
        return "/**/" if found[0].startswith("/*") else found[0]  # An empty comment still separates two tokens.

    return _STYLE.sub(replace, source)


def _refusal(path: Path, source: str, at: int, advice: str) -> ValueError:
    number = source.count("\n", 0, at)
    line = source.split("\n")[number].strip()
    return ValueError(f"{path}:{number + 1}: cannot join {line!r}: {advice}")
