"""A disk that slows down, stalls, fails or is full on demand, for members started with its environment (test/torture/faults.c).
It does not work with real etcd, whose programs load no shared libraries."""

from pathlib import Path

from harness import preload

SOURCE = Path(__file__).resolve().parents[2] / "torture/faults.c"
CONTROL_BYTES, SYNCS_FAIL, FULL, SLOW, READS, BROKEN = 5, 0, 1, 2, 3, 4
# of BROKEN
STORE_READS_FAIL, ALL_READS_FAIL, STORE_READS_LIE, ALL_READS_LIE, WRITES_FAIL, LOG_READS_FAIL, VALUE_READS_FAIL = range(1, 8)
CACHED, BLOCKED, SLOW_UNSUPPORTED, SLOW_ALWAYS_REFUSED, SLOW_TABLES = 1, 2, 3, 4, 5
SLOW_UNIT_MS = 10
STALLED = 255


def build(library):
    return preload.build(library, SOURCE.read_text())


class FaultyDisk:
    def __init__(self, folder):
        library, self.control = Path(folder, "faults.so"), Path(folder, "faults")
        self.control.write_bytes(bytes(CONTROL_BYTES))
        self.environment = build(library) | {"TORTURE_FAULTS": str(self.control)}

    def stall(self):
        """Blocks every sync until slow_down()."""
        self.set_delay(STALLED)

    def slow_down(self, milliseconds=0):
        """Delays each sync by this much, in steps of SLOW_UNIT_MS."""
        self.set_delay(min(milliseconds // SLOW_UNIT_MS, STALLED - 1))

    def set_full(self, is_full):
        self.set_control(FULL, is_full)

    def set_reads(self, mode):
        """How value files are read, or with SLOW_TABLES the tables. With the SLOW modes, RWF_NOWAIT fails for every file."""
        self.set_control(READS, mode)

    def set_delay(self, units):
        self.set_control(SLOW, units)

    def set_control(self, offset, value):
        with open(self.control, "r+b") as file:
            file.seek(offset)
            file.write(bytes([value]))
