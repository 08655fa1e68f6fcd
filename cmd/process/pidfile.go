// Package process manages the server's OS process. It writes the PID file, counts open files and returns memory to the system.
package process

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
)

// PIDFile is a file that holds this process's ID. Close removes it.
type PIDFile string

// WritePID writes this process's ID to file, creating the file's directory if needed.
func WritePID(file string) (PIDFile, error) {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return "", err
	}
	return PIDFile(file), os.WriteFile(file, []byte(strconv.Itoa(os.Getpid())), 0o644)
}

func (f PIDFile) Close() error {
	if err := os.Remove(string(f)); !errors.Is(err, fs.ErrNotExist) { // the service manager may have removed it
		return err
	}
	return nil
}
