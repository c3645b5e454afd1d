"""Sessions and cursors without sockets."""
