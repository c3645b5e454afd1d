"""Makes a file unreadable, even for root, whom no owner or mode keeps from reading."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


def make_unreadable(path: Path) -> None:
    """Put a link to itself in the place of a file."""
    path.unlink()
    path.symlink_to(path.name)


@contextmanager
def unreadable(path: Path) -> Iterator[None]:
    """Make a file unreadable. Check at the end that it was not replaced, and restore the file."""
    content = path.read_bytes()
    make_unreadable(path)
    yield
    assert path.is_symlink(), f"{path} was replaced or deleted"
    path.unlink()
    path.write_bytes(content)
