"""Tests of ``vizd.access.tokens``."""

import os
import random
import string
import threading
import uuid
from pathlib import Path

from hypothesis import strategies as st
from twisted.internet.task import Clock
from twisted.logger import LogLevel
from twisted.trial.unittest import SynchronousTestCase

from tests.support.log_lines import logged
from tests.support.search import given
from vizd.access.tokens import LOG_EVERY_S, MAX_FILE_BYTES, MAX_TOKENS, TokenFile
from vizd.client.credentials import first_token

RANDOM_TOKEN = b"q7Zk2_VxR9mLc4Tw-hB1yN"
"""It has just the length that causes no warning."""


class Case(SynchronousTestCase):
    """A path for a token file."""

    def setUp(self) -> None:
        self.clock = Clock()
        self.path = Path(self.mktemp())

    def file(self, content: bytes = b"good-Token_1\n") -> TokenFile:
        self.path.write_bytes(content)
        return TokenFile(self.path, self.clock.seconds)

    def write(self, content: bytes) -> None:
        """Replace the file atomically."""
        fresh = self.path.with_suffix(".new")
        fresh.write_bytes(content)
        fresh.replace(self.path)

    def assert_valid(self, tokens: TokenFile, *names: str, but_not: tuple[str, ...] = ()) -> None:
        self.clock.advance(1)
        tokens.reload()
        for name in names:
            self.assertTrue(tokens.accepts_header(f"Bearer {name}"), name)
        for name in but_not:
            self.assertFalse(tokens.accepts_header(f"Bearer {name}"), name)


class HeaderTests(Case):
    """``Authorization`` headers."""

    def test_a_token_of_the_file_is_accepted_and_the_scheme_is_case_insensitive(self) -> None:
        tokens = self.file(b"  one \r\n\n\ttwo\n-_\nlast")
        for header in ("Bearer one", "bearer two", "BEARER -_", "Bearer   one", "Bearer last", "Bearer one "):
            self.assertTrue(tokens.accepts_header(header), header)

    def test_other_headers_are_refused(self) -> None:
        tokens = self.file()
        for header in (
            None,
            "",
            "Bearer",
            "Bearer ",
            "good-Token_1",
            "Basic good-Token_1",
            "Bearer good-token_1",
            "Bearer good-Token_",
            "Bearer good-Token_12",
            "Bearer good-Token_1 good-Token_1",
            "Bearer good-Token_1,Bearer good-Token_1",
            "Bearer good-Token_1\n",
            "Bearer\tgood-Token_1",
            "Bearer good-Token_1\x00",
            "BearerX good-Token_1",
            "Bearer:good-Token_1",
            "Bearer g\u043eod-Token_1",
            "Bearer " + "x" * 100_000,
            "Bearer \udcff",
            "\u017fBearer good-Token_1",
        ):
            self.assertFalse(tokens.accepts_header(header), header)

    @given(st.text(max_size=40))
    def test_any_text_but_the_token_is_refused(self, text: str) -> None:
        if not self.path.exists():
            self.tokens = self.file()
        self.assertEqual(self.tokens.accepts_header(f"Bearer {text}"), text.strip(" ") == "good-Token_1")
        self.assertFalse(self.tokens.accepts_header(text))


class IssueTests(Case):
    """Tests of ``issue_token``."""

    def test_an_issued_token_stays_valid_when_the_file_changes(self) -> None:
        tokens = self.file(b"one")
        issued = tokens.issue_token()
        self.assertNotEqual(issued, tokens.issue_token())
        self.assert_valid(tokens, "one", issued)
        self.write(b"two")
        self.assert_valid(tokens, "two", issued, but_not=("one",))


class ChangeTests(Case):
    """A file that changes while the daemon runs."""

    def test_a_change_takes_effect_within_a_second(self) -> None:
        tokens = self.file(b"old")
        self.write(b"new\nnewer\n")
        self.assertTrue(tokens.accepts_header("Bearer old"), "the file has not been checked yet")
        self.assert_valid(tokens, "new", "newer", but_not=("old",))

    def test_a_comment_revokes_a_token_and_even_the_last_one(self) -> None:
        tokens = self.file(b"one\ntwo\n")
        self.write(b"#one\ntwo # label\n")
        self.assert_valid(tokens, "two", but_not=("one", "label"))
        self.assertEqual(first_token(self.path), "two")
        self.write(b"#one\n# two\n")
        self.assert_valid(tokens, but_not=("one", "two"))
        self.assertIn("only comments", tokens.problem())

    def test_a_rejected_file_is_a_problem_until_it_is_corrected(self) -> None:
        tokens = self.file()
        self.write(b"with space")
        tokens.reload()
        self.assertIn("previous tokens stay valid: line 1", tokens.problem())
        self.write(b"right")
        tokens.reload()
        self.assertIsNone(tokens.problem())

    def test_a_short_token_causes_a_warning(self) -> None:
        self.assertEqual(list(self.file(b"# label\n" + RANDOM_TOKEN).warnings()), [])
        [warning] = self.file(RANDOM_TOKEN + b"\nlabel").warnings()
        self.assertIn("line 2 is a valid token of fewer than 22 characters", warning)

    def test_a_heading_stays_valid_and_causes_a_warning(self) -> None:
        for heading in (
            "production-dashboard-tokens",
            "PRODUCTION_DASHBOARD_TOKENS",
            "ProductionDashboardTokens",
            "----Tokens-for-NoriKV-on-k8s-2027----",
            "-" * 27,
            "-_" * 20,
        ):
            tokens = self.file(RANDOM_TOKEN + b"\n" + heading.encode())
            self.assert_valid(tokens, heading)
            warning = "line 2 is a valid token, but does not look random: use a random one, or put # before a label"
            self.assertEqual(list(tokens.warnings()), [f"{self.path}: {warning}"])

    def test_random_tokens_cause_no_warning(self) -> None:
        chance = random.Random(1)
        alphabets = (string.ascii_letters + string.digits + "-_", string.ascii_lowercase, "0123456789abcdef")
        tokens = ["".join(chance.choices(alphabet, k=22)) for alphabet in alphabets for _ in range(1_000)]
        tokens += ["-".join("".join(chance.choices(string.ascii_lowercase, k=4)) for _ in range(8)) for _ in range(250)]
        tokens += [str(uuid.UUID(int=chance.getrandbits(128))) for _ in range(500)]
        tokens += [f"production-dashboard-{chance.getrandbits(128):032x}" for _ in range(500)]
        for start in range(0, len(tokens), 250):
            content = "\n".join(tokens[start : start + 250]).encode()
            self.assertEqual(list(self.file(content).warnings()), [])

    def test_a_no_break_space_is_white_space(self) -> None:
        tokens = self.file("\u00a0# label\none\u00a0\ntwo\u00a0# label\n".encode() + b"# not UTF-8: \xe4")
        self.assert_valid(tokens, "one", "two", but_not=("label",))
        self.assertEqual(first_token(self.path), "one")

    def test_a_change_in_place_of_the_same_length_is_detected(self) -> None:
        tokens = self.file(b"old")
        self.path.write_bytes(b"new")
        os.utime(self.path, ns=(1, 1))
        self.assert_valid(tokens, "new", but_not=("old",))

    def test_the_previous_tokens_stay_valid_while_the_file_is_missing_empty_or_invalid(self) -> None:
        tokens = self.file(b"first")
        self.path.unlink()
        self.assert_valid(tokens, "first")
        for wrong in (b"", b"\n \n", b"second\nwith space\n", b"x\n" * MAX_FILE_BYTES):
            self.write(wrong)
            self.assert_valid(tokens, "first", but_not=("second", "x"))
        self.path.unlink()
        self.path.mkdir()
        self.assert_valid(tokens, "first")
        self.path.rmdir()
        os.mkfifo(self.path)
        self.assert_valid(tokens, "first")
        self.path.unlink()
        self.write(b"third")
        self.assert_valid(tokens, "third", but_not=("first",))

    def test_a_directory_in_place_of_the_file_is_not_left_open(self) -> None:
        tokens = self.file(b"first")
        self.path.unlink()
        self.path.mkdir()
        open_count = len(list(Path("/dev/fd").iterdir()))
        for _ in range(20):
            self.assert_valid(tokens, "first")
        # Earlier tests may have left threads that still open a file.
        self.assertLess(len(list(Path("/dev/fd").iterdir())), open_count + 10)

    def test_the_same_error_is_logged_once_a_minute(self) -> None:
        tokens = self.file()
        self.path.unlink()
        with logged() as lines:
            for _ in range(int(LOG_EVERY_S) + 1):
                self.assert_valid(tokens, "good-Token_1")
        self.assertEqual([level for level, _ in lines], [LogLevel.warn, LogLevel.warn])
        self.assertIn(str(self.path), lines[0][1])
        self.assertIn("No such file", lines[0][1])
        self.assertIn("the previous tokens stay valid", lines[0][1])

    def test_each_new_error_is_logged_immediately(self) -> None:
        tokens = self.file()
        with logged() as lines:
            for content in (b"", b"a b", b"", b"a b"):
                self.write(content)
                self.assert_valid(tokens, "good-Token_1")
        self.assertEqual(len(lines), 4)

    def test_a_change_is_logged_with_the_number_of_tokens_but_no_token(self) -> None:
        tokens = self.file(b"secret-1")
        with logged() as lines:
            self.write(b"secret-2\nsecret-3\n")
            self.assert_valid(tokens, "secret-2", "secret-3", but_not=("secret-1",))
            self.write(b"secret-4\nsecret 5\n")
            self.assert_valid(tokens, "secret-2")
        self.assertEqual([level for level, _ in lines], [LogLevel.info, LogLevel.warn, LogLevel.warn])
        self.assertIn("2 tokens are valid", lines[0][1])
        self.assertIn("line 1 (and 1 more) is a valid token of fewer", lines[1][1])
        self.assertIn("line 2 is not a valid token", lines[2][1])
        self.assertNotIn("secret", "".join(line for _, line in lines))

    def test_only_a_reload_reads_the_file(self) -> None:
        tokens = self.file(b"old")
        self.write(b"new")
        self.clock.advance(60)
        self.assertTrue(tokens.accepts_header("Bearer old"))
        tokens.reload()
        self.assertFalse(tokens.accepts_header("Bearer old"))

    def test_accepts_header_is_thread_safe_while_the_file_changes(self) -> None:
        self.path.write_bytes(b"always\n0")
        tokens = TokenFile(self.path)
        answers: list[bool] = []

        def ask() -> None:
            answers.extend(tokens.accepts_header("Bearer always") for _ in range(500))

        threads = [threading.Thread(target=ask) for _ in range(4)]
        for thread in threads:
            thread.start()
        for number in range(100):
            self.write(b"always\n%d" % number)
            tokens.reload()
        for thread in threads:
            thread.join()
        self.assertEqual((len(answers), all(answers)), (2_000, True))


class StartTests(Case):
    """A file that cannot be used when the daemon starts."""

    def refusal(self, content: bytes) -> str:
        with self.assertRaises(ValueError) as raised:
            self.file(content)
        self.assertIn("; use ", str(raised.exception))
        return str(raised.exception)

    def test_an_error_contains_the_number_of_the_line_and_not_its_text(self) -> None:
        for line in (
            b"sec ret",
            b"secret=",
            b"secret,",
            b"s\xc3\xa9cret",
            b"sec#ret",
            b"secret\x00",
            b"\xef\xbb\xbfsec",
        ):
            message = self.refusal(b"good\n\n" + line + b"\nalso-good")
            self.assertTrue(message.startswith("line 3 is not a valid token"), message)
            self.assertNotIn("sec", message)

    def test_an_empty_file_and_a_file_that_is_too_large_are_refused(self) -> None:
        self.assertIn("no token", self.refusal(b" \n\r\n\t"))
        self.assertIn("no token", self.refusal(b""))
        self.assertIn(str(MAX_TOKENS), self.refusal(b"".join(b"t%d\n" % n for n in range(MAX_TOKENS + 1))))
        self.assertIn(str(MAX_FILE_BYTES), self.refusal(b"x" * (MAX_FILE_BYTES + 1)))

    def test_the_maximum_number_of_tokens_is_accepted(self) -> None:
        names = [f"t{number}" for number in range(MAX_TOKENS)]
        self.assert_valid(self.file("\n".join(names).encode()), *names, but_not=(f"t{MAX_TOKENS}",))

    def test_a_path_that_is_not_a_regular_file_is_refused(self) -> None:
        pipe = Path(self.mktemp())
        os.mkfifo(pipe)
        for path, named in (
            (Path("/"), "irectory"),
            (pipe, "regular"),
            (self.path, "No such file"),
            (Path("a\0b"), "null"),
        ):
            with self.assertRaises(ValueError) as raised:
                TokenFile(path)
            self.assertIn(named, str(raised.exception))
            self.assertIn("; use ", str(raised.exception))
