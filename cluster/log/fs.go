package log

import (
	"errors"
	"io"
)

// FS is the file system interface that the log needs. Names are slash-separated paths.
type FS interface {
	// MkdirAll durably creates a directory and its parents.
	MkdirAll(dir string) error
	// ReadDir returns the names in a directory.
	ReadDir(dir string) ([]string, error)
	// Create creates a file, or truncates it if it exists.
	Create(name string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(name string) (File, error)
	Rename(from, to string) error
	Remove(name string) error
	// SyncDir makes the names in a directory durable.
	SyncDir(dir string) error
	// Lock takes a lock that is released when the process exits. It returns ErrLocked if the lock is already held.
	Lock(name string) (io.Closer, error)
}

// File is an open file. Reads may run concurrently with each other and with one write.
type File interface {
	io.ReaderAt
	io.Closer
	// WriteV writes bufs one after another at off.
	WriteV(bufs [][]byte, off int64) error
	Size() (int64, error)
	// Truncate cuts the file to size.
	Truncate(size int64) error
	// Allocate reserves space up to size. Unwritten space reads as zeros.
	Allocate(size int64) error
	// Sync makes all earlier writes durable.
	Sync() error
}

// ErrLocked means that another process has the directory open.
var ErrLocked = errors.New("log directory is in use by another process")
