package alarm

import "math"

// diskSizer is implemented by Resources that know the size of the disk that DiskFree measures.
type diskSizer interface{ DiskTotal() uint64 }

// diskTotal returns 0 if r does not know the size of its disk.
func diskTotal(r Resources) uint64 {
	if d, ok := r.(diskSizer); ok {
		return d.DiskTotal()
	}
	return 0
}

// DiskTotal returns the size of the file system with the least free space, or 0 if it cannot be
// measured. Blocks reserved for root are excluded, so that usage matches the percentage in df.
func (m *Machine) DiskTotal() (total uint64) {
	least := uint64(math.MaxUint64)
	for _, folder := range m.Folders {
		used, free, err := diskUsage(folder)
		if err != nil {
			return 0
		}
		if free < least {
			least, total = free, used+free
		}
	}
	return total
}
