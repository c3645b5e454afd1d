"""Rounding of integers, without the errors of floats. Folds use it to align times to seconds and steps."""

__all__ = ["divide_up", "round_down", "round_up"]


def divide_up(dividend: int, divisor: int) -> int:
    """Return the quotient, rounded up."""
    return -(-dividend // divisor)


def round_down(value: int, unit: int) -> int:
    """Return the greatest multiple of ``unit`` that is not above ``value``."""
    return value - value % unit


def round_up(value: int, unit: int) -> int:
    """Return the least multiple of ``unit`` that is not below ``value``."""
    return divide_up(value, unit) * unit
