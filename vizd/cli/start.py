"""The entry point of ``vizctl``. It sets up the interpreter, and then runs ``vizd.cli.main``."""

import codecs
import locale
import os
import sys
from typing import NoReturn

# Before the imports become lazy: the filter would make the standard library's own lazy imports eager.
import click  # noqa: F401

__all__ = ["start"]


def start() -> NoReturn:
    """Run ``vizctl``, and load only the libraries that its command uses."""
    _use_encoding_of_locale()
    # Each command is declared at the start, but only one runs. So its module imports a name at the first use.
    sys.set_lazy_imports_filter(lambda importer, *_: importer.startswith("vizd.cli."))
    sys.set_lazy_imports("all")
    from vizd.cli.main import main

    # What a command loads from now on, it loads at once. A daemon, as in ``vizctl open``, relies on that.
    sys.set_lazy_imports("normal")
    sys.set_lazy_imports_filter(None)
    main()


def _use_encoding_of_locale() -> None:
    """Start again without Python's UTF-8 mode, if the locale has another encoding, such as Latin-1.

    The terminal uses that encoding for the arguments too, and Python has decoded those before this runs.
    """
    # ASCII is the encoding of the locale "C", which mostly means that none was set.
    has_other_encoding = codecs.lookup(locale.getencoding()).name not in ("utf-8", "ascii")
    if has_other_encoding and os.name == "posix" and "PYTHONUTF8" not in os.environ:
        os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], os.environ | {"PYTHONUTF8": "0"})  # noqa: S606
