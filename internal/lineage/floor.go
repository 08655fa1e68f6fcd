package lineage

import "time"

// A counter on a disk goes back with the disk, and would then issue its numbers a second time. A counter that names something therefore
// skips to the current time before it issues a number after a possible revert. Time has passed since the disk was copied, so the counter
// lands above all numbers of the abandoned history. A clock that is behind never lowers a counter.

// Floor returns the lowest number that a counter may issue at a time in Unix nanoseconds. It is that time in microseconds, which leaves room
// for a million numbers per second, and is exact in JSON.
func Floor(at int64) uint64 { return uint64(max(at, 0) / 1e3) }

// NextEpoch returns the epoch of a process that starts on a data directory with the stored epoch. A new directory has a new incarnation, so
// its first epoch is 1. If the clock is behind, a random step keeps two copies of a directory from getting the same epoch.
func NextEpoch(stored uint64, at int64, random uint64) uint64 {
	switch floor := Floor(at); {
	case stored == 0:
		return 1
	case floor > stored:
		return floor
	}
	return stored + 1 + random%(1<<20)
}

// TermFloor is Floor for the terms of one recovery epoch, which have only 32 bits. It counts half seconds since 1990. That lasts
// until 2057, and is faster than a group holds elections. After that, it still leaves room for ordinary terms.
func TermFloor(at time.Time) uint64 {
	ticks := at.Sub(time.Date(1990, 1, 1, 0, 0, 0, 0, time.UTC)) / (time.Second / 2)
	return uint64(min(max(ticks, 0), 1<<RecoveryEpochShift-1<<26))
}
