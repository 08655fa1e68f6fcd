//go:build unix && !linux

package log

// osFile gets its Sync method from the embedded os.File. On macOS, that method uses F_FULLFSYNC, which flushes the drive's cache.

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
