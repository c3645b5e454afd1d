"""The old place of ``vizd.client.subscription.filter_list``, for programs that were written for version 0.1.0."""

from vizd.client.subscription import filter_list

__all__ = ["filter_list"]
