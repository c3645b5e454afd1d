"""Draws the accepted against the offered events as an SVG picture, for ``bench/README.md``."""

from collections.abc import Sequence
from math import ceil

__all__ = ["draw_curve"]

_WIDTH = 640
_HEIGHT = 320
_LEFT = 80
_RIGHT = 610
_TOP = 30
_BOTTOM = 270
_GRID_RATE = 50_000


def draw_curve(points: Sequence[tuple[int, int]]) -> str:
    """Return the picture.

    :param points: the offered and the accepted events per second, in the order of the offered ones.
    """
    max_offered = _next_grid_line(points[-1][0])
    max_accepted = _next_grid_line(max(accepted for _, accepted in points))

    def x_of(offered: int) -> int:
        return round(_LEFT + (_RIGHT - _LEFT) * offered / max_offered)

    def y_of(accepted: int) -> int:
        return round(_BOTTOM - (_BOTTOM - _TOP) * accepted / max_accepted)

    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {_WIDTH} {_HEIGHT}" width="{_WIDTH}"'
        ' font-family="sans-serif" font-size="13">',
        f'<rect width="{_WIDTH}" height="{_HEIGHT}" fill="white"/>',
        '<text x="10" y="16">accepted events/s</text>',
        f'<text x="{_RIGHT}" y="{_HEIGHT - 10}" text-anchor="end">offered events/s</text>',
    ]
    for rate in range(0, max_accepted + 1, _GRID_RATE // 2):
        parts.append(f'<path d="M{_LEFT} {y_of(rate)}H{_RIGHT}" stroke="#ddd"/>')
        parts.append(f'<text x="{_LEFT - 8}" y="{y_of(rate) + 4}" text-anchor="end">{rate:,}</text>')
    for rate in range(0, max_offered + 1, _GRID_RATE):
        x = x_of(rate)
        parts.append(f'<text x="{x}" y="{_BOTTOM + 20}" text-anchor="middle">{rate:,}</text>')
    line = " ".join(f"{x_of(offered)},{y_of(accepted)}" for offered, accepted in ((0, 0), *points))
    parts.append(f'<polyline points="{line}" fill="none" stroke="#1f6feb" stroke-width="2"/>')
    for offered, accepted in points:
        parts.append(f'<circle cx="{x_of(offered)}" cy="{y_of(accepted)}" r="4" fill="#1f6feb"/>')
    return "\n".join([*parts, "</svg>\n"])


def _next_grid_line(rate: int) -> int:
    return max(1, ceil(rate / _GRID_RATE)) * _GRID_RATE
