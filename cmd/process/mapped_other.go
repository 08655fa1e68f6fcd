//go:build !linux

package process

// releaseMapped leaves the pages of mapped files to the system.
func releaseMapped() {}
