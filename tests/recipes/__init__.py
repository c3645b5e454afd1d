"""The recipe "Add a kind of event" of ``CONTRIBUTING.md``, followed in a copy of the tree."""
