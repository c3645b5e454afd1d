"""The live stream for Twisted programs: ``subscriber`` has ``TxSubscriber``, and ``connection`` its protocol.

It is a package of its own so that the rest of ``vizd.client`` can be used without loading Twisted.
"""
