"""Draws series over a common time axis, one below the other, as SVG."""

LEFT, WIDTH, HEIGHT, ROW = 60, 620, 80, 120


def draw(seconds: list[float], series: dict[str, list[float]], tick: int = 30, unit: str = " s") -> str:
    bottom = ROW * len(series)
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {LEFT + WIDTH + 20} {bottom + 30}" font-family="sans-serif" font-size="12">',
        '<rect width="100%" height="100%" fill="white"/>',
    ]

    def x(second: float) -> str:
        return f"{LEFT + WIDTH * second / seconds[-1]:.0f}"

    for row, (title, values) in enumerate(series.items(), 1):
        base, most = ROW * row, max(*values, 1)
        points = " ".join(f"{x(second)},{base - HEIGHT * value / most:.0f}" for second, value in zip(seconds, values, strict=True))
        parts += [
            f'<text x="{LEFT}" y="{base - HEIGHT - 10}" font-weight="bold">{title}</text>',
            f'<text x="{LEFT - 6}" y="{base - HEIGHT + 4}" text-anchor="end">{most:,.0f}</text>',
            f'<text x="{LEFT - 6}" y="{base + 4}" text-anchor="end">0</text>',
            f'<path d="M{LEFT} {base - HEIGHT}v{HEIGHT}h{WIDTH}" fill="none" stroke="#999"/>',
            f'<polyline points="{points}" fill="none" stroke="#1f5fbf" stroke-width="2"/>',
        ]
    ticks = range(0, int(seconds[-1]) + 1, tick)
    parts += [f'<text x="{x(at)}" y="{bottom + 20}" text-anchor="middle">{at:,}{unit}</text>' for at in ticks]
    return "\n".join([*parts, "</svg>\n"])
