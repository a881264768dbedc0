"""Durations in the package's options."""

from datetime import timedelta

DURATION_MAX = timedelta(days=365)

# A number counts seconds.
Duration = timedelta | float


def seconds(name: str, duration: Duration) -> float:
    value = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if not 0 <= value <= DURATION_MAX.total_seconds():
        raise ValueError(f"{name} is {value} seconds, but must be between 0 and {DURATION_MAX.days} days")
    return value


def seconds_until_due(delay: Duration) -> float:
    """A due time in the past means now."""
    value = delay.total_seconds() if isinstance(delay, timedelta) else delay
    return 0 if value < 0 else seconds("delay", value)
