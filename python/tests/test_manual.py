import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def test_the_examples_of_the_manual_run(monkeypatch, capsys):
    monkeypatch.chdir(ROOT)
    exec("".join(re.findall(r"(?s)```python\n(.*?)```", (ROOT / "docs/book/python.md").read_text())), {})
    assert "| product | orders | sold |" in capsys.readouterr().out


def test_the_example_of_error_codes_runs():
    exec(re.findall(r"(?s)```python\n(.*?)```", (ROOT / "docs/book/errors.md").read_text())[0], {})
