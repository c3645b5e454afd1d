"""Makes a file unreadable, even for root, whom no owner or mode keeps from reading."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def unreadable(path: Path) -> Iterator[None]:
    """Put a link to itself in the place of a file. Check at the end that it was not replaced, and restore the file."""
    content = path.read_bytes()
    path.unlink()
    path.symlink_to(path.name)
    yield
    assert path.is_symlink(), f"{path} was replaced or deleted"
    path.unlink()
    path.write_bytes(content)
