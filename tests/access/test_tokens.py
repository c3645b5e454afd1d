"""Tests of ``vizd.access.tokens``."""

import os
import random
import re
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
from tests.support.tokens import token_named
from vizd.access.tokens import LOG_EVERY_S, MAX_FILE_BYTES, MAX_TOKENS, REVOKE_AFTER_S, TokenFile, header_digest
from vizd.client.credentials import first_token

RANDOM_TOKEN = b"q7Zk2_VxR9mLc4Tw-hB1yN"
"""It has just the minimum length."""
GOOD = token_named("good")


def with_tokens(content: bytes) -> bytes:
    """Replace each ``<name>`` by the token of that name."""
    return re.sub(rb"<([\w-]+)>", lambda match: token_named(match[1].decode()).encode(), content)


def bearer(name: str) -> str:
    return f"Bearer {token_named(name)}"


class Case(SynchronousTestCase):
    """A path for a token file."""

    def setUp(self) -> None:
        self.clock = Clock()
        self.path = Path(self.mktemp())

    def file(self, content: bytes = b"<good>\n", *, outlasts_deletion: bool = False) -> TokenFile:
        self.path.write_bytes(with_tokens(content))
        return TokenFile(self.path, self.clock.seconds, outlasts_deletion=outlasts_deletion)

    def write(self, content: bytes) -> None:
        """Replace the file atomically."""
        fresh = self.path.with_suffix(".new")
        fresh.write_bytes(with_tokens(content))
        fresh.replace(self.path)

    def assert_valid(self, tokens: TokenFile, *names: str, but_not: tuple[str, ...] = ()) -> None:
        self.clock.advance(1)
        tokens.reload()
        for name in names:
            self.assertTrue(tokens.accepts_header(bearer(name)), name)
        for name in but_not:
            self.assertFalse(tokens.accepts_header(bearer(name)), name)


class HeaderTests(Case):
    """``Authorization`` headers."""

    def test_a_token_of_the_file_is_accepted_and_the_scheme_is_case_insensitive(self) -> None:
        tokens = self.file(b"  <one> \r\n\n\t<two>\n<-_>\n<last>")
        for form, name in (("Bearer {}", "one"), ("bearer {}", "two"), ("BEARER   {}", "-_"), ("Bearer {} ", "last")):
            header = form.format(token_named(name))
            self.assertTrue(tokens.accepts_header(header), header)

    def test_other_headers_are_refused(self) -> None:
        tokens = self.file()
        for header in (
            None,
            "",
            "Bearer",
            "Bearer ",
            GOOD,
            f"Basic {GOOD}",
            f"Bearer {GOOD.lower()}",
            f"Bearer {GOOD[:-1]}",
            f"Bearer {GOOD}2",
            f"Bearer {GOOD} {GOOD}",
            f"Bearer {GOOD},Bearer {GOOD}",
            f"Bearer {GOOD}\n",
            f"Bearer\t{GOOD}",
            f"Bearer {GOOD}\x00",
            f"BearerX {GOOD}",
            f"Bearer:{GOOD}",
            "Bearer " + GOOD.replace("o", "\u043e"),
            "Bearer " + "x" * 100_000,
            "Bearer \udcff",
            f"\u017fBearer {GOOD}",
        ):
            self.assertFalse(tokens.accepts_header(header), header)

    @given(st.text(max_size=40))
    def test_any_text_but_the_token_is_refused(self, text: str) -> None:
        if not self.path.exists():
            self.tokens = self.file()
        self.assertEqual(self.tokens.accepts_header(f"Bearer {text}"), text.strip(" ") == GOOD)
        self.assertFalse(self.tokens.accepts_header(text))


class IssueTests(Case):
    """Tests of ``issue_token``."""

    def test_an_issued_token_stays_valid_when_the_file_changes(self) -> None:
        tokens = self.file(b"<one>")
        issued = tokens.issue_token()
        self.assertNotEqual(issued, tokens.issue_token())
        self.write(b"<two>")
        for _ in range(5):
            self.assert_valid(tokens, "two", but_not=("one",))
        self.assertTrue(tokens.accepts_header(f"Bearer {issued}"))
        self.assertFalse(tokens.is_revoked(header_digest(f"Bearer {issued}")))


class ChangeTests(Case):
    """A file that changes while the daemon runs."""

    def test_a_change_takes_effect_within_a_second(self) -> None:
        tokens = self.file(b"<old>")
        self.write(b"<new>\n<newer>\n")
        self.assertTrue(tokens.accepts_header(bearer("old")), "the file has not been checked yet")
        self.assert_valid(tokens, "new", "newer", but_not=("old",))

    def test_a_comment_revokes_a_token_and_even_the_last_one(self) -> None:
        tokens = self.file(b"<one>\n<two>\n")
        self.write(b"#<one>\n<two> # label\n")
        self.assert_valid(tokens, "two", but_not=("one", "label"))
        self.assertEqual(first_token(self.path), token_named("two"))
        self.write(b"#<one>\n# <two>\n")
        self.assert_valid(tokens, but_not=("one", "two"))
        self.assertIn("only comments", tokens.problem())

    def test_a_rejected_file_is_a_problem_until_it_is_corrected(self) -> None:
        tokens = self.file()
        self.write(b"with space")
        tokens.reload()
        self.assertIn("still lists stay valid: line 1", tokens.problem())
        self.write(b"<right>")
        tokens.reload()
        self.assertIsNone(tokens.problem())

    def test_a_no_break_space_is_white_space(self) -> None:
        tokens = self.file("\u00a0# label\n<one>\u00a0\n<two>\u00a0# label\n".encode() + b"# not UTF-8: \xe4")
        self.assert_valid(tokens, "one", "two", but_not=("label",))
        self.assertEqual(first_token(self.path), token_named("one"))

    def test_a_change_in_place_of_the_same_length_is_detected(self) -> None:
        tokens = self.file(b"<old>")
        self.path.write_bytes(with_tokens(b"<new>"))
        os.utime(self.path, ns=(1, 1))
        self.assert_valid(tokens, "new", but_not=("old",))

    def test_the_previous_tokens_stay_valid_while_the_file_is_missing_or_unreadable(self) -> None:
        tokens = self.file(b"<first>")
        self.path.unlink()
        self.assert_valid(tokens, "first")
        self.clock.advance(REVOKE_AFTER_S)
        self.path.mkdir()
        self.assert_valid(tokens, "first")
        self.path.rmdir()
        os.mkfifo(self.path)
        self.assert_valid(tokens, "first")
        self.assertFalse(tokens.is_revoked(header_digest(bearer("first"))))
        self.path.unlink()
        self.write(b"<third>")
        self.assert_valid(tokens, "third", but_not=("first",))

    def test_a_directory_in_place_of_the_file_is_not_left_open(self) -> None:
        tokens = self.file(b"<first>")
        self.path.unlink()
        self.path.mkdir()
        open_count = len(list(Path("/dev/fd").iterdir()))
        for _ in range(20):
            self.assert_valid(tokens, "first")
        # Earlier tests may have left threads that still open a file.
        self.assertLess(len(list(Path("/dev/fd").iterdir())), open_count + 10)

    def test_a_file_that_stays_missing_revokes_its_tokens_until_it_is_back(self) -> None:
        directory = Path(self.mktemp())
        directory.mkdir()
        self.path = directory / "tokens"
        tokens = self.file()
        away = directory.rename(self.mktemp())
        for _ in range(3):
            self.assert_valid(tokens, "good")
        self.assert_valid(tokens, but_not=("good",))
        self.assertTrue(tokens.is_revoked(header_digest(bearer("good"))))
        self.assertIn("is missing", tokens.problem() or "")
        away.rename(directory)
        self.assert_valid(tokens, "good")
        self.assertIsNone(tokens.problem())

    def test_the_same_error_is_logged_once_a_minute(self) -> None:
        tokens = self.file(outlasts_deletion=True)
        self.path.unlink()
        with logged() as lines:
            for _ in range(int(LOG_EVERY_S) + 1):
                self.assert_valid(tokens, "good")
        self.assertEqual([level for level, _ in lines], [LogLevel.warn, LogLevel.warn])
        self.assertIn(str(self.path), lines[0][1])
        self.assertIn("No such file", lines[0][1])
        self.assertIn("the previous tokens stay valid", lines[0][1])

    def test_each_new_error_is_logged_immediately(self) -> None:
        tokens = self.file()
        with logged() as lines:
            for content in (b"", b"a b", b"", b"a b"):
                self.write(content)
                tokens.reload()
        self.assertEqual(len(lines), 4)

    def test_a_change_is_logged_with_the_number_of_tokens_but_no_token(self) -> None:
        tokens = self.file(b"<secret-1>")
        with logged() as lines:
            self.write(b"<secret-2>\n<secret-3>\n")
            self.assert_valid(tokens, "secret-2", "secret-3", but_not=("secret-1",))
            self.write(b"<secret-4>\nsecret 5\n")
            self.assert_valid(tokens, "secret-2")
        self.assertEqual([level for level, _ in lines], [LogLevel.info, LogLevel.warn])
        self.assertIn("2 tokens are valid", lines[0][1])
        self.assertIn("line 2 is not a valid token", lines[1][1])
        self.assertNotIn("secret", "".join(line for _, line in lines))

    def test_only_a_reload_reads_the_file(self) -> None:
        tokens = self.file(b"<old>")
        self.write(b"<new>")
        self.clock.advance(60)
        self.assertTrue(tokens.accepts_header(bearer("old")))
        tokens.reload()
        self.assertFalse(tokens.accepts_header(bearer("old")))

    def test_accepts_header_is_thread_safe_while_the_file_changes(self) -> None:
        self.path.write_bytes(with_tokens(b"<always>"))
        tokens = TokenFile(self.path)
        answers: list[bool] = []

        def ask() -> None:
            answers.extend(tokens.accepts_header(bearer("always")) for _ in range(500))

        threads = [threading.Thread(target=ask) for _ in range(4)]
        for thread in threads:
            thread.start()
        for number in range(100):
            self.write(b"<always>\n<%d>" % number)
            tokens.reload()
        for thread in threads:
            thread.join()
        self.assertEqual((len(answers), all(answers)), (2_000, True))


class RevocationTests(Case):
    """When the connections of a token have to end."""

    def revoked_after(self, tokens: TokenFile, content: bytes, seconds: float) -> list[str]:
        """Let the file have this content for some time, and return which of the first two tokens are revoked."""
        self.write(content)
        tokens.reload()
        self.clock.advance(seconds)
        tokens.reload()
        return [name for name in ("one", "two") if tokens.is_revoked(header_digest(bearer(name)))]

    def test_a_file_that_is_incomplete_for_two_seconds_revokes_nothing(self) -> None:
        tokens = self.file(b"<one>\n<two>")
        for incomplete in (b"", b"# tokens", b"<one>", b"<one>\ntwo-7K"):
            self.assertEqual(self.revoked_after(tokens, incomplete, seconds=2), [])
            self.assertEqual(self.revoked_after(tokens, b"<two>\n<one>", seconds=60), [])

    def test_a_removed_token_is_revoked_and_the_other_one_stays(self) -> None:
        tokens = self.file(b"<one>\n<two>")
        self.assertEqual(self.revoked_after(tokens, b"<two>", REVOKE_AFTER_S), ["one"])

    def test_an_empty_file_revokes_all_tokens_until_they_are_listed_again(self) -> None:
        tokens = self.file(b"<one>\n<two>")
        self.assertEqual(self.revoked_after(tokens, b"", REVOKE_AFTER_S), ["one", "two"])
        self.assert_valid(tokens, but_not=("one", "two"))
        self.assertEqual(self.revoked_after(tokens, b"<one>", seconds=0), ["two"])
        self.assert_valid(tokens, "one")

    def test_of_an_invalid_file_only_the_old_tokens_that_it_lists_stay_valid(self) -> None:
        for bad_line in (b"left the team", b"Tokens", b"#" * MAX_FILE_BYTES):
            tokens = self.file(b"<one>\n<two>")
            self.assertEqual(self.revoked_after(tokens, b"<two>\n<new>\n" + bad_line, REVOKE_AFTER_S), ["one"])
            self.assert_valid(tokens, "two", but_not=("one", "new"))
            self.assertFalse(tokens.accepts_header("Bearer Tokens"))

    def test_further_changes_do_not_delay_a_revocation(self) -> None:
        tokens = self.file(b"<one>\n<two>")
        revoked = [self.revoked_after(tokens, b"<two>\nnote %d" % number, seconds=1) for number in range(3)]
        self.assertEqual(revoked, [[], [], ["one"]])

    def test_a_removed_token_is_revoked_even_if_the_file_then_disappears(self) -> None:
        tokens = self.file(b"<one>\n<two>")
        self.revoked_after(tokens, b"<two>", seconds=0)
        self.path.unlink()
        self.clock.advance(REVOKE_AFTER_S)
        self.assert_valid(tokens, "two")
        self.assertTrue(tokens.is_revoked(header_digest(bearer("one"))))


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
            message = self.refusal(b"<good>\n\n" + line + b"\n<also-good>")
            self.assertTrue(message.startswith("line 3 is not a valid token"), message)
            self.assertNotIn("sec", message)

    def test_a_short_token_is_refused_with_a_command_that_makes_a_good_one(self) -> None:
        self.assertIsNone(self.file(b"# label\n" + RANDOM_TOKEN).problem())
        message = self.refusal(RANDOM_TOKEN + b"\n" + RANDOM_TOKEN[:-1])
        self.assertRegex(message, "^line 2 .* fewer than 22 characters; .*openssl rand -hex 32")

    def test_a_heading_is_refused_without_its_text(self) -> None:
        for heading in (
            "production-dashboard-tokens",
            "PRODUCTION_DASHBOARD_TOKENS",
            "ProductionDashboardTokens",
            "----Tokens-for-NoriKV-on-k8s-2027----",
            "-" * 27,
            "-_" * 20,
        ):
            message = self.refusal(RANDOM_TOKEN + b"\n" + heading.encode())
            self.assertRegex(message, "^line 2 .* does not look random; .*openssl rand -hex 32")
            self.assertNotIn(heading, message)

    def test_random_tokens_are_accepted(self) -> None:
        chance = random.Random(1)
        alphabets = (string.ascii_letters + string.digits + "-_", string.ascii_lowercase, "0123456789abcdef")
        tokens = ["".join(chance.choices(alphabet, k=22)) for alphabet in alphabets for _ in range(1_000)]
        tokens += ["-".join("".join(chance.choices(string.ascii_lowercase, k=4)) for _ in range(8)) for _ in range(250)]
        tokens += [str(uuid.UUID(int=chance.getrandbits(128))) for _ in range(500)]
        tokens += [f"production-dashboard-{chance.getrandbits(128):032x}" for _ in range(500)]
        for start in range(0, len(tokens), 250):
            content = "\n".join(tokens[start : start + 250]).encode()
            self.assertIsNone(self.file(content).problem())

    def test_an_empty_file_and_a_file_that_is_too_large_are_refused(self) -> None:
        self.assertIn("no token", self.refusal(b" \n\r\n\t"))
        self.assertIn("no token", self.refusal(b""))
        self.assertIn(str(MAX_TOKENS), self.refusal(b"".join(b"<t%d>\n" % n for n in range(MAX_TOKENS + 1))))
        self.assertIn(str(MAX_FILE_BYTES), self.refusal(b"x" * (MAX_FILE_BYTES + 1)))

    def test_the_maximum_number_of_tokens_is_accepted(self) -> None:
        names = [f"t{number}" for number in range(MAX_TOKENS)]
        self.assert_valid(self.file("\n".join(map(token_named, names)).encode()), *names, but_not=(f"t{MAX_TOKENS}",))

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
