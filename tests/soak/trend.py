"""Tells steady growth from warm-up, noise and sawtooth patterns."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

WARM_UP_SHARE = 0.2
WINDOWS = 4
# Fewer samples show nothing.
SAMPLES_MIN = 20


@dataclass(frozen=True)
class Allowance:
    slack: float
    """A rise of this much is no trend."""
    share: float = 0.25
    """Nor is a further one by this share of the first value."""
    cap: float = 0
    """Growth up to here is by design."""


def quantile(values: Sequence[float], share: float) -> float:
    return sorted(values)[int(share * (len(values) - 1))]


def growth(values: Sequence[float], allowance: Allowance) -> list[float] | None:
    """The floors of four windows after the warm-up, if they show a trend.

    A floor is a window's lowest tenth: what remains after compactions and clean-ups. A trend raises it in every window, which
    neither a single step nor a sawtooth with two teeth does.
    """
    if len(values) < SAMPLES_MIN:
        return None
    values = values[int(len(values) * WARM_UP_SHARE) :]
    windows = [values[len(values) * number // WINDOWS : len(values) * (number + 1) // WINDOWS] for number in range(WINDOWS)]
    floors = [quantile(window, 0.1) for window in windows]
    rise = floors[-1] - floors[0]
    # Teeth that are a little longer than a window move the floor too, but by less than half their height.
    tooth = max(quantile(window, 0.9) - floor for window, floor in zip(windows, floors, strict=True))
    is_large = rise > max(allowance.slack + allowance.share * floors[0], tooth / 2)
    is_steady = all(after - before > rise / 10 for before, after in pairwise(floors))
    return floors if is_large and is_steady and floors[-1] > allowance.cap else None
