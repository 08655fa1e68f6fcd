package alarm

import "math"

// diskSizer is an optional interface for Resources. DiskTotal returns the size of the disk measured by DiskFree.
type diskSizer interface{ DiskTotal() uint64 }

// diskTotal returns the size of r's disk, or 0 if the size is unknown.
func diskTotal(r Resources) uint64 {
	if d, ok := r.(diskSizer); ok {
		return d.DiskTotal()
	}
	return 0
}

// DiskTotal returns the size of the file system with the least free space, or 0 if measuring fails. The size excludes blocks reserved for
// root, so that the usage percentage matches the output of df.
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
