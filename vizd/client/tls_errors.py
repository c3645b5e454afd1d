"""The old place of two functions of ``vizd.client.errors``, for programs that were written for version 0.1.0."""

from vizd.client.errors import find_tls_error, tls_error

__all__ = ["find_tls_error", "tls_error"]
