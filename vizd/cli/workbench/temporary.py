"""The errors of the temporary files in which the workbench keeps a run."""

from collections.abc import Iterator
from contextlib import contextmanager

__all__ = ["explaining_write_errors"]


@contextmanager
def explaining_write_errors() -> Iterator[None]:
    """Turn the ``OSError`` of a temporary file into a ``ValueError``. It would be taken for one of the output."""
    try:
        yield
    except OSError as error:
        raise ValueError(
            f"a temporary file cannot be written: {error.strerror}; set TMPDIR to another folder"
        ) from None
