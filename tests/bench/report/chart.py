"""Draws the README's rows as an SVG bar chart."""

import math
from collections.abc import Sequence
from html import escape

from .results import Row

LABEL_WIDTH = 350
OCTAVE_WIDTH = 100
MARGIN = 60
ROW_HEIGHT = 28
HEADER_HEIGHT = 34
WIN, LOSS, TEXT, GRID = "#1f6fb2", "#c8641b", "#24292f", "#d0d7de"


def text(x: float, y: float, anchor: str, content: str) -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}">{escape(content)}</text>'


def chart(rows: Sequence[Row]) -> str:
    """The scale is logarithmic, so that a win and a loss by the same factor have bars of the same length."""
    octaves = [math.log2(row.advantage) for row in rows]
    ticks = range(math.floor(min(-1, *octaves)), math.ceil(max(1, *octaves)) + 1)
    width, bottom = LABEL_WIDTH + 2 * MARGIN + OCTAVE_WIDTH * (len(ticks) - 1), HEADER_HEIGHT + ROW_HEIGHT * len(rows)

    def position(octave: float) -> float:
        return LABEL_WIDTH + MARGIN + OCTAVE_WIDTH * (octave - ticks[0])

    parts = [text(width / 2, 20, "middle", "TranDB's throughput relative to the baseline (logarithmic scale; right is faster)")]
    for tick in ticks:
        parts.append(f'<path d="M{position(tick):.0f} {HEADER_HEIGHT}V{bottom}" stroke="{GRID if tick else TEXT}"/>')
        parts.append(text(position(tick), bottom + 18, "middle", f"{2.0**tick:g}"))

    for nth, (row, octave) in enumerate(zip(rows, octaves, strict=True)):
        top, is_win = HEADER_HEIGHT + ROW_HEIGHT * nth + 5, octave >= 0
        left, length = position(min(0, octave)), OCTAVE_WIDTH * abs(octave)
        parts.append(text(LABEL_WIDTH, top + 14, "end", f"{row.name.replace('`', '')} ({row.baseline})"))
        parts.append(f'<rect x="{left:.0f}" y="{top}" width="{length:.0f}" height="18" fill="{WIN if is_win else LOSS}"/>')
        parts.append(text(position(octave) + (6 if is_win else -6), top + 14, "start" if is_win else "end", f"{row.advantage:.2f}"))

    size = f'width="{width}" height="{bottom + 28}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13" fill="{TEXT}">'
    return "\n".join([head, f'<rect {size} fill="white"/>', *parts, "</svg>\n"])
