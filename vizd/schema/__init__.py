"""Descriptions of the HTTP and WebSocket interfaces as OpenAPI and AsyncAPI documents. Without I/O."""
