package memfs

// Used returns the total size of all files, which is what Limit caps.
func (d *FS) Used() (bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, node := range d.names {
		bytes += node.size
	}
	return bytes
}
