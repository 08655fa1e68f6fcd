package alarm

import (
	"fmt"
)

// CheckHeadroom measures free disk space, and fails if writing the given number of bytes would raise the disk alarm. Use it for writes that
// can be postponed. It raises no alarm, and ignores a disk that cannot be measured.
func (a *Alarms) CheckHeadroom(bytes int64) error {
	free, err := a.cfg.Resources.DiskFree()
	needed := max(a.Status().DiskFreeLimit, a.cfg.DiskNeeded) + uint64(bytes)
	if err != nil || free >= needed {
		return nil
	}
	return fmt.Errorf("free disk space is %d bytes, but %d are needed to stay above the disk limit; free some space, or shorten retention", free, needed)
}

// CheckDisk measures free disk space immediately. It returns an error if the free space is below the limit or too small for the log. Use it
// for writes that could fill the disk between two periodic measurements. Like the disk alarm, CheckDisk ignores a disk that cannot be
// measured.
func (a *Alarms) CheckDisk() error {
	free, err := a.cfg.Resources.DiskFree()
	s := a.Status()
	limit := max(s.DiskFreeLimit, a.cfg.DiskNeeded)
	if err != nil || free >= limit {
		return nil
	}
	if s.Alarms&Disk == 0 {
		a.set(func(*Status) {}) // raise the alarm without waiting for the next measurement
	}
	return fmt.Errorf("free disk space is %d bytes, below the limit of %d; free some space, or consume or purge queues", free, limit)
}
