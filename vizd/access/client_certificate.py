"""The certificate that the daemon presents to a server."""

from datetime import datetime
from pathlib import Path

from OpenSSL import SSL

from vizd.access.certificates import check_key_matches, read_certificates, read_key, use_chain, why_worse
from vizd.access.renewable import Renewable, chain_expiries
from vizd.util.certificate_expiry import Expiry

__all__ = ["ClientCertificate"]


class ClientCertificate(Renewable):
    """A chain and its key."""

    # While the server refuses the old certificate, nothing is stored. So a new one has to be found soon.
    RELOAD_INTERVAL_S = 1.0

    def __init__(self, option: str, cert: Path, key: Path) -> None:
        """
        :param option: names ``cert``, such as ``--redis-cert``.
        :raises ValueError: the files can't be used.
        """
        super().__init__(option, cert)
        self._key_path = key
        self._load()

    def add_to(self, context: SSL.Context) -> None:
        """Give ``context`` the certificate that was read last."""
        use_chain(context, *self._chain_and_key)

    def expiries(self, now: datetime) -> list[Expiry]:
        # An open connection outlasts the certificate. If a new one fails, the log stalls, and that is reported.
        return chain_expiries(self.option, self._chain, now, nodes_need_it=False)

    def _load(self) -> None:
        check_key_matches(self.path, self._key_path)
        chain = read_certificates(self.path)
        key = read_key(self._key_path)
        # The context serves only to check them.
        use_chain(SSL.Context(SSL.TLS_CLIENT_METHOD), chain, key)
        self._chain = chain
        # One value, so that a connection never gets the new chain with the old key.
        self._chain_and_key = (chain, key)

    def _load_if_changed(self, now: datetime) -> None:
        chain = read_certificates(self.path)
        if chain == self._chain:
            return
        problem = why_worse(chain, self._chain, now)
        if problem is not None:
            raise ValueError(problem)
        self._load()
