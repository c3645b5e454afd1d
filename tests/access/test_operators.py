"""Tests of ``vizd.access.operators``. ``test_tokens`` has what all token files have in common."""

from pathlib import Path

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.tokens import token_named
from vizd.access import tokens
from vizd.access.operators import OperatorFile
from vizd.access.token_holders import CHECK_EVERY_S, TokenHolders
from vizd.access.tokens import TokenFile

ANA, BO, VIEWER = map(token_named, ("ana", "bo", "viewer"))


class OperatorFileTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.patch(tokens, "REVOKE_AFTER_S", 0)
        self.path = Path(self.mktemp())
        self.viewers_path = Path(self.mktemp())
        self.viewers_path.write_text(VIEWER)
        self.viewers = TokenFile(self.viewers_path)

    def read(self, text: str, encoding: str = "utf-8") -> OperatorFile:
        self.path.write_bytes(text.encode(encoding))
        return OperatorFile(self.path, {"--token-file": self.viewers})

    def test_a_name_is_the_rest_of_the_line_before_a_comment(self) -> None:
        long_word = "github-actions-deploy-production-eu1"
        for name in (long_word, "deploy script", "Zoë O'Neil", "李 明", "علی\u200cمحمد", "team#2", "x" * 64):
            for encoding in ("utf-8", "utf-8-sig", "utf-16"):
                file = self.read(f"# On call\r\n{ANA}\t {name}  # since May\r\n{BO} {name}\r\n", encoding)
                names = [file.name_of(f"Bearer {token}") for token in (ANA, BO, VIEWER)]
                self.assertEqual(names, [name, name, None])

    def test_names_that_differ_only_in_their_spaces_are_one_name(self) -> None:
        for name in ("deploy  script", "deploy\tscript", "deploy\u00a0script"):
            self.assertEqual(self.read(f"{ANA} {name}").name_of(f"Bearer {ANA}"), "deploy script")

    def test_an_invalid_file_is_refused_with_its_line_and_without_a_token(self) -> None:
        for text, part in (
            (f"{ANA} # Ana", "line 1 has no name"),
            (f"Ana {ANA}", "line 1 is not a valid token"),
            (f"Ana {ANA}", "then a space, then the name"),
            (f"{ANA},Ana", "then a space, then the name"),
            (f"{ANA} {'x' * 65}", "at most 64"),
            (f"{ANA} A\x1b[2J", "control character '\\x1b'"),
            (f"{ANA} A\u202ena", "control character '\\u202e'"),
            (f"{ANA} {'3f9a' * 16}", "a second token"),
            (f"{ANA} AnaZk3vQ9xW1pLr8TnB5yHs0JdC-u7Em_4aGo2iFwXc6Kq Bo", "a second token"),
            (f"{ANA} Ana\n{ANA} Bo", "line 2 repeats a token with another name"),
            (f"{VIEWER} Ana", "the file of --token-file has too"),
            ("# nobody", "no token"),
        ):
            message = str(self.assertRaises(ValueError, self.read, text))
            self.assertIn(part, message)
            self.assertNotIn(ANA, message)

    def test_a_name_in_another_encoding_is_refused(self) -> None:
        self.assertIn("save the file as UTF-8", str(self.assertRaises(ValueError, self.read, f"{ANA} Zoë", "latin-1")))

    def test_a_reload_renames_and_removes(self) -> None:
        file = self.read(f"{ANA} Ana\n{BO} Bo")
        self.path.write_text(f"{ANA} Ana Lind")
        file.reload()
        self.assertEqual([file.name_of(f"Bearer {token}") for token in (ANA, BO)], ["Ana Lind", None])

    def test_a_token_that_another_file_gains_is_no_operators_as_long_as_that_lasts(self) -> None:
        file = self.read(f"{ANA} Ana")
        self.viewers_path.write_text(f"{VIEWER}\n{ANA}")
        self.viewers.reload()
        self.assertIsNone(file.name_of(f"Bearer {ANA}"))
        self.assertIn("--token-file has too", file.problem())
        self.viewers_path.write_text(VIEWER)
        self.viewers.reload()
        self.assertEqual((file.name_of(f"Bearer {ANA}"), file.problem()), ("Ana", None))

    def test_a_connection_of_an_operator_lasts_until_that_token_is_removed(self) -> None:
        file = self.read(f"{ANA} Ana\n{BO} Bo")
        clock = Clock()
        holders = TokenHolders(self.viewers, file)
        ended = []
        for token in (ANA, BO, VIEWER):
            holders.watch(f"Bearer {token}", lambda token=token: ended.append(token), clock.callLater)
        self.path.write_text(f"{ANA} Ana")
        file.reload()
        clock.advance(CHECK_EVERY_S)
        self.assertEqual(ended, [BO])


class JoinedLineTests(SynchronousTestCase):
    def read(self, name: str) -> OperatorFile:
        path = Path(self.mktemp())
        path.write_text(f"{ANA} {name}")
        return OperatorFile(path)

    def test_the_shortest_token_in_a_name_is_refused(self) -> None:
        for token in ("q7Zk2_VxR9mLc4Tw-hB1yN", "3f9a0c47be12d58e60aa71", "xkqzvbwtrplmnfghdjcsoa"):
            self.assertIn("second token", str(self.assertRaises(ValueError, self.read, f"Ana{token} Bo")))

    def test_long_names_with_many_consonants_are_valid(self) -> None:
        for name in ("ChristophSchwarzschild", "christoph-schwartzkopf", "bernd@schmidt-frischfleischwerk.de"):
            self.assertEqual(self.read(name).name_of(f"Bearer {ANA}"), name)

    def test_long_names_of_scripts_are_valid(self) -> None:
        generated = ("norikv-operator-7f9c8d5b6-x2k4p", "terraform-20270108113000000001", "svc-k8s-eu1a-ec2-n8n-p01")
        for name in ("GitHub-Actions-Deploy-2", "GitHubActionsDeployBot2", "svc-cicd-prd-kv-mgmt-01", *generated):
            self.assertEqual(self.read(name).name_of(f"Bearer {ANA}"), name)
