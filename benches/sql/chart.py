"""Draws the README's chart from the table of the suite `streams`.

python3 benches/sql/chart.py docs/book/figures.md > docs/book/streams.svg
"""

import sys
from html import escape
from pathlib import Path

LEFT, WIDTH, ROW, TOP = 350, 400, 18, 34


def ratios(text: str) -> list[tuple[float, str]]:
    """The rows of the first table that has Flink's cost and the ratio as its fifth and sixth columns."""
    table = text.partition("| peak MiB | Flink | ratio | DuckDB |")[2].partition("\n\n")[0]
    rows = ([cell.strip() for cell in line.split("|")] for line in table.splitlines()[2:])
    return sorted(((float(cells[6].removeprefix("above ")), cells[1].replace("`", "")) for cells in rows if cells[6]), reverse=True)


def draw(bars: list[tuple[float, str]]) -> str:
    scale, bottom = WIDTH / bars[0][0], TOP + ROW * len(bars)
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {LEFT + WIDTH + 50} {bottom + 24}" font-family="sans-serif" font-size="12">',
        '<rect width="100%" height="100%" fill="white"/>',
        f'<text x="{LEFT}" y="20" font-weight="bold">Rows per CPU-second, as a multiple of Flink on the heap</text>',
    ]
    for at, (ratio, title) in enumerate(bars):
        top = TOP + ROW * at
        parts += [
            f'<text x="{LEFT - 8}" y="{top + 11}" text-anchor="end">{escape(title)}</text>',
            f'<rect x="{LEFT}" y="{top}" width="{ratio * scale:.0f}" height="13" fill="#1f5fbf"/>',
            f'<text x="{LEFT + ratio * scale + 5:.0f}" y="{top + 11}">{ratio:.1f}</text>',
        ]
    flink = f"{LEFT + scale:.0f}"
    parts += [
        f'<path d="M{flink} {TOP - 4}V{bottom + 2}" stroke="#d9730d" stroke-width="2"/>',
        f'<text x="{flink}" y="{bottom + 16}" text-anchor="middle">Flink</text>',
    ]
    return "\n".join([*parts, "</svg>"])


if __name__ == "__main__":
    print(draw(ratios(Path(sys.argv[1]).read_text())))
