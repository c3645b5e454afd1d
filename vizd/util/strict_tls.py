"""Explains why Python refuses a certificate that other programs accept, as do its own versions up to 3.12."""

__all__ = ["STRICT_ADVICE", "STRICT_CODES"]

STRICT_CODES = range(79, 94)
"""The codes of OpenSSL for a certificate that does not conform to RFC 5280."""
STRICT_ADVICE = (
    "Python requires extensions that this certificate or its authority does not have. Create both again: "
    "the authority with basicConstraints=critical,CA:TRUE, keyUsage=critical,keyCertSign,cRLSign and "
    "subjectKeyIdentifier=hash, and the certificate with authorityKeyIdentifier=keyid "
    "(docs/howto/securing.md has the commands)"
)
