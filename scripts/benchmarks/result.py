"""The results of the suite `net`: medians over all rounds, their spread, and ratios to a rival."""

from dataclasses import dataclass, field
from statistics import median


@dataclass
class Result:
    name: str
    value: float
    unit: str
    rival: str | None = None
    rival_value: float | None = None
    ratio: float | None = None
    spread: float | None = None
    scene: str = "" # the measured situation, such as "stream, one core"; a heading in the report
    label: str = "" # the name without the scene and the rival
    aim: str = "" # the target, such as ">= 0.9"; applies to the ratio, or to the value if there is no rival

    def as_json(self):
        keys = ("name", "value", "unit", "rival", "rival_value", "ratio", "spread")
        return {key: getattr(self, key) for key in keys}


@dataclass
class Measured:
    """The outcome of the suite."""
    results: list = field(default_factory=list)
    failures: list = field(default_factory=list) # messages about programs that failed
    left_out: list = field(default_factory=list) # names of programs that this build lacks
    rounds: str = "" # number and duration of the rounds
    note: str = "" # a remark about the whole run


def spread_of(values):
    return (max(values) - min(values)) / median(values) if median(values) else 0.0


def of_values(name, values, unit, **more):
    """Returns a result without a rival, from the values of all rounds."""
    return Result(name, median(values), unit, spread=spread_of(values), **more)


def of_ratios(name, values, unit, rival, rival_values, **more):
    """Returns a result with a rival, from the values of all rounds."""
    ratios = [a / b for a, b in zip(values, rival_values)]
    return Result(name, median(values), unit, rival, median(rival_values), median(ratios), spread_of(ratios), **more)
