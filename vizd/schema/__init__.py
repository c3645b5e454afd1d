"""Describes the HTTP interface as an OpenAPI document, and the WebSocket as an AsyncAPI document.

Both are built from the declarations of endpoints, messages and events. This package does no I/O; ``vizd.web.routes``
serves the documents.
"""
