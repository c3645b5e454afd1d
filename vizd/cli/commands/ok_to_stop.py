"""The command ``ok-to-stop``: whether nodes may be stopped now, as an exit status for a script."""

import sys
import time
from collections.abc import Sequence

import click

from vizd.cli.acting import parse_action_duration, print_line
from vizd.cli.asking import RepeatedQuestion
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.messages.stops import OkToStop, StopAnswer

__all__ = ["ok_to_stop"]

_UNKNOWN = 3
_EXIT_STATUSES = {"yes": 0, "no": 1}


@click.command("ok-to-stop")
@click.argument("nodes", nargs=-1, metavar="[NODE]...")
@click.option("--wait", metavar="DURATION", help="Ask again until the answer is yes, for at most this time, as in 10m.")
@with_common_options
def ok_to_stop(options: CommonOptions, nodes: tuple[str, ...], wait: str | None) -> None:
    """Say whether some nodes may be stopped together without an outage; without NODE, each node alone.

    The exit status is 0 for yes, 1 for no, and 3 if it is not known.
    """
    try:
        "".join(nodes).encode()
    except UnicodeError:
        raise click.UsageError("NODE is not valid text in the encoding of this terminal") from None
    wait_ms = 0 if wait is None else parse_action_duration(wait, "--wait", "use one such as 90s or 10m")
    answer = run_to_end(_ask_and_print(options, nodes, wait_ms / 1_000), error_status=_UNKNOWN)
    sys.exit(_EXIT_STATUSES.get(answer, _UNKNOWN))


async def _ask_and_print(options: CommonOptions, nodes: Sequence[str], wait_s: float) -> str:
    question = RepeatedQuestion(options, lambda api: api.ok_to_stop(nodes), _reason_to_wait)
    answer = await question.ask(until_s=time.monotonic() + wait_s)
    if options.is_json:
        Output(is_json=True).print_json(answer)
        return answer["answer"]
    print_line(_first_line(answer))
    for advice in answer["advice"]:
        print_line(advice["text"])
    for of_node in answer.get("nodes", ()):
        print_line(f"  {of_node['label']}: {_first_line(of_node)}")
    return answer["answer"]


def _first_line(answer: StopAnswer) -> str:
    return f"{answer['answer'].upper()}: {answer['reason']}"


def _reason_to_wait(answer: OkToStop) -> str | None:
    if answer["answer"] == "yes" or not answer["can_become_yes"]:
        return None
    return " ".join([_first_line(answer), *(advice["text"] for advice in answer["advice"][:1])])
