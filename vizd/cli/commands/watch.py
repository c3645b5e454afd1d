"""The command ``watch``, which runs the watcher of ``vizd.watch`` outside the daemon, for example near the nodes."""

import logging
import os
import signal
from collections.abc import Sequence
from pathlib import Path
from zlib import crc32

import click

from vizd.cli.grpc_options import grpc_credentials, grpc_target, grpc_token, with_grpc_target, with_publish_token
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.running import exit_with_error
from vizd.client.tls_advice import VIZCTL_TERMS_WITHOUT_CERTIFICATE
from vizd.watch.address import NodeAddress, parse_addresses
from vizd.watch.last_addresses import AddressFile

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

    logging.basicConfig(format="%(asctime)s %(message)s", datefmt="%H:%M:%S")
    logging.getLogger("vizd.watch").setLevel(logging.INFO)
    try:
        credentials = grpc_credentials(options)
        target = grpc_target(options, target, credentials)
        entries = parse_addresses(",".join(addresses))
        token = grpc_token(options, publish_token_file)
        watcher = Watcher(
            entries,
            target,
            token=token,
            credentials=credentials,
            last_addresses=_address_file(entries),
            tls_terms=VIZCTL_TERMS_WITHOUT_CERTIFICATE,
        )
    except ValueError as error:
        exit_with_error(str(error), click.UsageError.exit_code)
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


def _address_file(entries: Sequence[NodeAddress]) -> AddressFile | None:
    """Return what keeps the IP addresses of the entries for the next start; ``None`` if the user has no home."""
    try:
        state_home = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state")
    except RuntimeError:
        return None
    hosts = sorted({entry.host for entry in entries})
    # Commands that watch other hosts must not replace this file.
    checksum = crc32(ascii(hosts).encode())
    return AddressFile(state_home / "norikv-vizd" / f"watched-addresses-{checksum:08x}.json", hosts)
