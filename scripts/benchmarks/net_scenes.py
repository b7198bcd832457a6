"""The scenes of the suite `net`. Each has a scenario, cores, and the contestants that it compares."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Contestant:
    """A measured program (Phoenix or a rival) and its options."""
    name: str
    program: str
    options: tuple = ()


OURS_URING = Contestant("uring driver", "phoenix_bench_net", ("--driver", "uring"))
OURS_ASIO = Contestant("Asio driver", "phoenix_bench_net", ("--driver", "asio"))
OURS_URING_BLOCKS = Contestant("uring driver, 64 KiB writes", "phoenix_bench_net",
                               ("--driver", "uring", "--write-bytes", "65536"))
OURS_URING_POLLING = Contestant("uring driver, polls for 100 us", "phoenix_bench_net", ("--driver", "uring", "--busy-poll", "100"))
C_URING = Contestant("C uring loop", "rival_uring")
ASIO = Contestant("bare Asio", "rival_asio")

# The comparisons of the scenes with round trips.
ROUND_TRIPS = ((OURS_URING, C_URING), (OURS_URING, ASIO), (OURS_ASIO, ASIO))


@dataclass(frozen=True)
class Scene:
    """A scenario such as ping-pong, on one arrangement of cores, and the contestants that run it."""
    name: str
    arguments: tuple
    arrangement: str # "one core" (one process for both ends), "two cores" (two processes) or "one core, two processes"
    comparisons: tuple # pairs of a contestant of Phoenix and its rival
    memory: bool = False

    @property
    def contestants(self):
        return tuple(dict.fromkeys(contestant for pair in self.comparisons for contestant in pair))


def net_scenes():
    scenes = []
    for cores in ("one core", "two cores"):
        scenes.append(Scene(f"ping-pong, {cores}", ("pingpong",), cores, ROUND_TRIPS))
    for cores in ("one core", "two cores"):
        for in_flight in ("1", "32"):
            scenes.append(Scene(f"50 x {in_flight}, {cores}", ("connections", "--connections", "50", "--in-flight", in_flight),
                                cores, ROUND_TRIPS))
    scenes.append(Scene("5,000 connections, 100 busy", ("idle",), "one core, two processes", ROUND_TRIPS, memory=True))
    for cores in ("one core", "two cores"):
        # Polling is useless if both ends share a core.
        ours = (OURS_URING, OURS_URING_BLOCKS, *([OURS_URING_POLLING] if cores == "two cores" else []), OURS_ASIO)
        scenes.append(Scene(f"stream, {cores}", ("stream",), cores, tuple((each, ASIO) for each in ours)))
    return scenes
