"""The declarations of what clients receive.

The daemon's JSON, its OpenAPI and AsyncAPI documents, the tables of the manual and the types of the client library are
made from them. So the docstrings and descriptions in this package are written for users, in Markdown.
"""
