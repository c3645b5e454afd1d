"""The endpoints of the HTTP port."""
