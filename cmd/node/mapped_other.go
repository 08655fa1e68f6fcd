//go:build !linux

package node

// releaseMapped leaves the pages of mapped files to the system.
func releaseMapped() {}
