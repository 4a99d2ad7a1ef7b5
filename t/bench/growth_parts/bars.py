"""The bars that the growth benchmark's rows are held to, as (text, met,
details); `met` is None if nothing was measured."""
from .commands import COMMANDS
from .measure import WAITS
from .servers import KV_MODES


def bar(text, cases, holds, figure):
    """Each case is a result, or a pair of them that ends with the larger."""
    cases = [case if isinstance(case, tuple) else (case,) for case in cases]
    misses = [f"{case[-1].mode} {case[-1].command} at {case[-1].size}: "
              f"{figure(*case)}" for case in cases if not holds(*case)]
    return text, not misses if cases else None, "\n".join(misses)


def tenfold(results, column):
    """Pairs of successful runs of one command at n and at 10 n keys."""
    good = [r for r in results
            if r.status == "0" and getattr(r, column) is not None]
    return [(a, b) for a in good for b in good
            if (a.mode, a.command, 10 * a.size) == (b.mode, b.command, b.size)]


def short_waits(results, column):
    """Only a GET is held to this in every mode."""
    return bar(f"longest wait of a {WAITS[column]}: 50 ms",
               [r for r in results if getattr(r, column) is not None
                and (column == "wait_ms" or r.mode in ("solo", "raft"))],
               lambda r: getattr(r, column) <= 50,
               lambda r: f"{getattr(r, column):.1f} ms")


def judge(results):
    results = [r for r in results if r.mode in KV_MODES]
    frugal = {c.name for c in COMMANDS if c.memory_bar}
    elected = [r for r in results if r.elections is not None]
    largest = max((r.size for r in elected), default=0)
    return [
        bar("every command succeeds, or is refused where its mode lacks it",
            results, lambda r: r.ok, lambda r: f"status {r.status}"),
        *(short_waits(results, column) for column in WAITS),
        bar("longest wait of a GET at ten times the keys: at most twice",
            tenfold(results, "wait_ms"),
            lambda a, b: b.wait_ms <= 2 * a.wait_ms,
            lambda a, b: f"{b.wait_ms:.1f} against {a.wait_ms:.1f} ms"),
        bar(f"no election (the bar is for 20M keys; measured up to {largest})",
            elected, lambda r: r.elections == 0, lambda r: r.elections),
        bar("CPU at ten times the keys: at most 13 times",
            tenfold(results, "cpu"), lambda a, b: b.cpu <= 13 * a.cpu,
            lambda a, b: f"{b.cpu:.2f} against {a.cpu:.2f} s"),
        bar("extra memory for a dump, count or prefix delete: 64 MiB",
            [r for r in results
             if r.command in frugal and r.extra_mib is not None],
            lambda r: r.extra_mib <= 64, lambda r: f"{r.extra_mib:.0f} MiB"),
        bar("masterless expiry keeps up with the write rate",
            [r for r in results if r.command == "expiry-rate"],
            lambda r: r.status == "0", lambda r: r.note),
    ]


def report(bars):
    print()
    for text, met, details in bars:
        verdict = {True: "met", False: "MISSED", None: "not measured"}[met]
        print(f"{verdict:<13}{text}")
        for line in details.splitlines():
            print(f"{'':<17}{line}")
