"""The commands of ``vizctl``, by subject."""
