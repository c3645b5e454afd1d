"""The errors of the temporary files in which the workbench keeps a run."""

from collections.abc import Iterator
from contextlib import contextmanager

__all__ = ["explaining_write_errors", "temporary_file_error"]


@contextmanager
def explaining_write_errors() -> Iterator[None]:
    """Turn the ``OSError`` of a temporary file into a ``ValueError``. It would be taken for one of the output."""
    try:
        yield
    except OSError as error:
        raise temporary_file_error(error.strerror or str(error)) from None


def temporary_file_error(reason: str) -> ValueError:
    """Return the error for a temporary file that cannot be written."""
    return ValueError(f"a temporary file cannot be written: {reason}; set TMPDIR to another folder")
