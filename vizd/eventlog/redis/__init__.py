"""The log that several daemons share: each of them appends to a Redis stream and reads it."""
