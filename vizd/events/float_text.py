"""Writes floating-point numbers as JSON, with the same digits as Rust's ``serde_json``.

An f32 becomes the shortest decimal number that converts back to the same f32, such as ``0.9``. Python has only f64 and
would write ``0.8999999761581421``.
"""

import math
import struct

__all__ = ["f32_text", "f64_text"]

_F32 = struct.Struct("<f")
_SMALLEST_NORMAL = 2.0**-126
"""The smallest f32 with full precision."""
_SAFE_DIGITS = 6
"""A decimal number with so many digits is unchanged by a conversion to an f32 of full precision and back."""
_MAX_DIGITS = 9
"""So many digits distinguish all values of f32."""
_MAX_CACHED = 65_536
"""The maximum number of cached texts, about 8 MB; the cache is then cleared. Ratios and heats often repeat."""

_cached: dict[float, str] = {}


def f64_text(value: float) -> str:
    """Return ``value`` as JSON; ``null`` for NaN and the infinities, which JSON numbers can't represent."""
    return repr(value) if math.isfinite(value) else "null"


def f32_text(value: float) -> str:
    """Return the shortest JSON number that converts back to the f32 ``value``; ``null`` for NaN and the infinities."""
    text = _cached.get(value)
    if text is None:
        # Zero is not cached, because 0.0 and -0.0 are the same key of a dict.
        if value == 0.0 or not math.isfinite(value):
            return f64_text(value)
        if len(_cached) >= _MAX_CACHED:
            _cached.clear()
        text = repr(_shortest(value))
        _cached[value] = text
    return text


def _shortest(value: float) -> float:
    """Return the f64 with the fewest decimal digits that rounds to the f32 ``value``."""
    # With full precision, the first attempt also finds each shorter number: 0.9 is found as 0.900000.
    has_full_precision = abs(value) >= _SMALLEST_NORMAL
    fewest_digits = _SAFE_DIGITS if has_full_precision else 1
    mantissa, _ = math.frexp(value)
    is_power_of_two = mantissa in (0.5, -0.5)
    for digits in range(fewest_digits, _MAX_DIGITS):
        candidates = [float(f"{value:.{digits}g}")]
        if is_power_of_two:
            # Below a power of two, the next f32 is only half as far away as above it. So the nearest decimal number
            # of this length can round to another f32, although one of its two neighbours rounds to this one.
            exponent = math.floor(math.log10(abs(value)))
            last_digit = 10.0 ** (exponent - digits + 1)
            candidates.append(float(f"{value + last_digit:.{digits}g}"))
            candidates.append(float(f"{value - last_digit:.{digits}g}"))
        for candidate in candidates:
            if _as_f32(candidate) == value:
                return candidate
    return float(f"{value:.{_MAX_DIGITS}g}")


def _as_f32(value: float) -> float:
    """Return ``value`` rounded to the nearest f32; infinity if it is out of range."""
    try:
        [rounded] = _F32.unpack(_F32.pack(value))
    except OverflowError:
        return math.inf
    return float(rounded)
