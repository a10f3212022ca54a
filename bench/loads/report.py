"""Shows the results of bench/run: for each row and system, the figure of each turn."""
import html
import statistics

Results = dict[str, dict[str, list[float]]]


def number(value: float) -> str:
    """Three digits at least, and thousands apart."""
    digits = 0 if value >= 100 else 1 if value >= 10 else 2
    return f"{value:,.{digits}f}".replace(",", " ")


def table(results: Results, systems: list[str]) -> str:
    """The medians, in Markdown."""
    lines = [["", *systems], ["---"] * (len(systems) + 1)]
    for row, turns in results.items():
        lines.append([row, *(number(statistics.median(turns[name])) if name in turns else "" for name in systems)])
    return "\n".join(f"| {' | '.join(cells)} |" for cells in lines)


def chart(results: Results, rows: list[str], ours: set[str]) -> str:
    """An SVG picture with a group of bars for each row. Each group has its own scale, which begins at zero."""
    left, longest, step = 130, 400, 20
    shapes, y = [], 4
    for row in rows:
        medians = {name: statistics.median(turns) for name, turns in results[row].items()}
        y += step
        shapes.append(f'<text x="8" y="{y}" font-weight="bold">{html.escape(row)}</text>')
        for name, value in medians.items():
            y += step
            length = round(longest * value / max(medians.values()))
            colour = "#1f6feb" if name in ours else "#8c959f"
            shapes.append(f'<text x="{left - 8}" y="{y}" text-anchor="end">{html.escape(name)}</text>')
            shapes.append(f'<rect x="{left}" y="{y - 12}" width="{length}" height="15" fill="{colour}"/>')
            shapes.append(f'<text x="{left + length + 6}" y="{y}">{number(value)}</text>')
        y += step // 2
    frame = f'width="{left + longest + 70}" height="{y + 4}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {frame} font-family="sans-serif" font-size="13">'
    return "\n".join([head, f'<rect {frame} fill="white"/>', *shapes, "</svg>\n"])
