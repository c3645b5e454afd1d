"""The command ``watch``, which runs the watcher of ``vizd.watch`` outside the daemon, for example near the nodes."""

import logging
import os
import signal
from pathlib import Path

import click

from vizd.cli.grpc_options import check_grpc_host, grpc_credentials, grpc_token, with_grpc_target, with_publish_token
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.running import exit_with_error
from vizd.watch.address import parse_addresses

__all__ = ["watch"]


@click.command()
@click.argument("addresses", nargs=-1, required=True, metavar="HOST[:GRPC_PORT[:HTTP_PORT]]...")
@with_grpc_target
@with_publish_token
@with_common_options
def watch(options: CommonOptions, addresses: tuple[str, ...], target: str, publish_token_file: Path | None) -> None:
    """Watch NoriKV nodes on their own ports, and publish to a daemon, until Ctrl-C.

    The default ports are 7447 and 8080. The nodes and the daemon can start later.
    """
    # By default, gRPC logs each connection that a node ends. It reads this variable only while it is imported.
    os.environ.setdefault("GRPC_VERBOSITY", "ERROR")
    from vizd.watch.watcher import Watcher  # Imported here because it loads gRPC, which is slow.

    check_grpc_host(options)
    try:
        entries = parse_addresses(",".join(addresses))
        token = grpc_token(options, publish_token_file)
        watcher = Watcher(entries, target, token=token, credentials=grpc_credentials(options))
    except ValueError as error:
        exit_with_error(str(error), click.UsageError.exit_code)
    logging.basicConfig(format="%(asctime)s %(message)s", datefmt="%H:%M:%S")
    logging.getLogger("vizd.watch").setLevel(logging.INFO)
    # SIGTERM ends the command as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        # This blocks until Ctrl-C or an error, because the watcher never ends by itself.
        watcher.start().result()
    except KeyboardInterrupt:
        # This is the normal end of the command.
        pass
    except ValueError as error:
        # The target is a URL instead of HOST:PORT. The watcher notices this only when it creates its first publisher.
        exit_with_error(f"--grpc: {error}", click.UsageError.exit_code)
    finally:
        watcher.stop()
