//go:build !linux

package process

// releaseMapped does nothing on this platform.
func releaseMapped() {}
