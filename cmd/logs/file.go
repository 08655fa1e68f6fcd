package logs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"
)

// File is a log file, and when the next one begins.
type File struct {
	Name string
	Size int64 // bytes that a file may have; 0: any number
	Each Schedule
	Keep int // older files beside it: name.0 is the newest of them
}

// rotating is a file that is moved away when it is full or its time is over.
type rotating struct {
	File

	mu   sync.Mutex
	file *os.File
	size int64
	due  time.Time // of the next one; zero: never
}

func openFile(f File) (*rotating, error) {
	if err := os.MkdirAll(filepath.Dir(f.Name), 0o750); err != nil {
		return nil, err
	}
	r := &rotating{File: f}
	return r, r.open()
}

// open opens the file to write on where it ends. The caller holds mu, or the only reference.
func (r *rotating) open() error {
	file, err := os.OpenFile(r.Name, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o640)
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err != nil {
		return errors.Join(err, file.Close())
	}
	began := time.Now()
	if info.Size() > 0 {
		began = info.ModTime()
	}
	r.file, r.size, r.due = file, info.Size(), r.Each.After(began)
	return nil
}

// Write writes a line, to the next file if it is time for that. A line stays whole. Where
// no next file can begin, the old one goes on.
func (r *rotating) Write(line []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	full := r.Size > 0 && r.size > 0 && r.size+int64(len(line)) > r.Size
	over := !r.due.IsZero() && !time.Now().Before(r.due)
	var err error
	if full || over {
		err = r.next()
	}
	n, errWrite := r.file.Write(line)
	r.size += int64(n)
	return n, errors.Join(err, errWrite)
}

// next moves the file and those before it one number on, and the oldest away.
func (r *rotating) next() error {
	for i := r.Keep - 1; i >= 0; i-- {
		from := r.Name
		if i > 0 {
			from = r.numbered(i - 1)
		}
		if err := os.Rename(from, r.numbered(i)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("rotate the log: %w", err)
		}
	}
	if r.Keep == 0 {
		if err := os.Remove(r.Name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("rotate the log: %w", err)
		}
	}
	return r.again()
}

func (r *rotating) numbered(i int) string { return r.Name + "." + strconv.Itoa(i) }

// again opens the file under its name, and closes the one at hand if that worked.
func (r *rotating) again() error {
	old := r.file
	if err := r.open(); err != nil {
		return fmt.Errorf("reopen the log file: %w", err)
	}
	return old.Close()
}

func (r *rotating) reopen() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.again()
}

func (r *rotating) close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.file.Close()
}
