"""The verdict of the soak test."""


def growth(values):
    """How far the lowest value of the last quarter is above that of the third. `values` are at least four samples in order.

    A leak raises the lowest value. A buffer that is emptied at least once in a quarter does not, and neither does a burst.
    """
    half, last_quarter = len(values) // 2, len(values) * 3 // 4
    return min(values[last_quarter:]) - min(values[half:last_quarter])


def still_growing(samples, allowances):
    """The names of the figures that grow by more than their allowance. Each sample maps names to values."""
    return [name for name, allowed in allowances.items() if growth([sample[name] for sample in samples]) > allowed]
