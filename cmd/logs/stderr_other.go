//go:build !unix

package logs

import "os"

// moveStderr does nothing, because nodes run only on Unix systems.
func moveStderr(os.FileInfo, *os.File) error { return nil }
