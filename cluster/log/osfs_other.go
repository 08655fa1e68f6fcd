//go:build unix && !linux

package log

// Sync is promoted from os.File, which uses F_FULLFSYNC on macOS and so flushes the drive's cache.

func (f *osFile) WriteV(bufs [][]byte, off int64) error {
	for _, b := range bufs {
		if _, err := f.WriteAt(b, off); err != nil {
			return err
		}
		off += int64(len(b))
	}
	return nil
}

func (f *osFile) Allocate(size int64) error { return f.extend(size) }
