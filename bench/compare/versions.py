"""The code of a commit or of a working tree, and its cached transcripts."""

import hashlib
import os
import pickle
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from io import BytesIO
from pathlib import Path

from bench.compare import transcribe
from bench.compare.transcribe import Case, Transcript

_SOURCES = ("vizd", "tests/support")
"""All that a transcript depends on, beside its case and ``transcribe``."""
_KEPT_VERSIONS = 20
"""The cache keeps the versions that were used last. One has about 3 MB for the default cases."""


class Version:
    """A copy of the code in a folder of its own, so that the working tree can be edited during a run."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    @classmethod
    def of_commit(cls, repository: Path, commit: str, folder: Path) -> Version:
        """:raise subprocess.CalledProcessError: if the repository has no such commit."""
        command = ["git", "archive", "--end-of-options", commit, *_SOURCES, "tests/__init__.py"]
        archive = subprocess.run(command, cwd=repository, check=True, capture_output=True).stdout
        with tarfile.open(fileobj=BytesIO(archive)) as files:
            files.extractall(folder)
        return cls(folder)

    @classmethod
    def of_tree(cls, tree: Path, folder: Path) -> Version:
        for source in _SOURCES:
            shutil.copytree(tree / source, folder / source)
        shutil.copy(tree / "tests/__init__.py", folder / "tests")
        return cls(folder)

    def transcripts(self, cases: Sequence[Case], cache: Path, processes: int) -> list[Transcript]:
        """Return the transcript of each case. Play those that the cache does not have for the same code.

        :param cache: a folder on the same file system as the copy.
        :raise subprocess.CalledProcessError: if this version can't play a case. Its traceback is printed.
        """
        own_cache = cache / self._digest()
        own_cache.mkdir(parents=True, exist_ok=True)
        own_cache.touch()
        for outdated in sorted(cache.iterdir(), key=os.path.getmtime)[:-_KEPT_VERSIONS]:
            shutil.rmtree(outdated)
        targets = [own_cache / _digest_of(case) for case in cases]
        missing = [(case, target) for case, target in zip(cases, targets, strict=True) if not target.exists()]
        shares = [missing[first::processes] for first in range(min(processes, len(missing)))]
        with ThreadPoolExecutor(processes) as pool:
            list(pool.map(self._play, shares))
        return [pickle.loads(target.read_bytes()) for target in targets]

    def _digest(self) -> str:
        digest = hashlib.sha256(Path(transcribe.__file__).read_bytes())
        for path in sorted(self.folder.rglob("*.py")):
            digest.update(bytes(path.relative_to(self.folder)) + b"\0" + path.read_bytes())
        return digest.hexdigest()

    def _play(self, jobs: list[tuple[Case, Path]]) -> None:
        # A fixed hash seed keeps the order of a set of strings from looking like a difference.
        environment = os.environ | {"PYTHONPATH": str(self.folder), "PYTHONHASHSEED": "0"}
        command = [sys.executable, "-P", transcribe.__file__]
        subprocess.run(command, input=pickle.dumps(jobs), cwd=self.folder, env=environment, check=True)


def _digest_of(case: Case) -> str:
    content = case.read_bytes() if isinstance(case, Path) else repr(case).encode()
    return hashlib.sha256(content).hexdigest()
