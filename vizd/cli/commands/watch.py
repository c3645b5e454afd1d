"""The command ``watch``."""

import logging
import os
import signal
from functools import partial
from pathlib import Path

import click

from vizd.cli.options import CommonOptions, check_grpc_host, with_common_options, with_grpc_target, with_publish_token
from vizd.cli.output import exit_with_error
from vizd.client.credentials import first_token, tls_credentials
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
    os.environ.setdefault("GRPC_VERBOSITY", "ERROR")  # gRPC would log each connection that a node ends.
    from vizd.watch.watcher import Watcher  # Imported here because it loads gRPC, which is slow.

    check_grpc_host(options)
    token = partial(first_token, publish_token_file) if publish_token_file else options.token()
    try:
        watcher = Watcher(
            parse_addresses(",".join(addresses)), target, token, tls_credentials(options.ca) if options.ca else None
        )
    except ValueError as why:
        exit_with_error(str(why), click.UsageError.exit_code)
    logging.basicConfig(format="%(asctime)s %(message)s", datefmt="%H:%M:%S")
    logging.getLogger("vizd.watch").setLevel(logging.INFO)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        watcher.start().result()
    except KeyboardInterrupt:
        pass
    except ValueError as why:
        exit_with_error(f"--grpc: {why}", click.UsageError.exit_code)
    finally:
        watcher.stop()
