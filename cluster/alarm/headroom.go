package alarm

import "fmt"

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
