package logs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// File configures a log file and its rotation.
type File struct {
	Name string
	Size int64 // rotate at this size in bytes; 0 means no limit
	Each Schedule
	Keep int // number of rotated files to keep; name.0 is the newest
}

// rotating is a log file that rotates by size or on a schedule.
type rotating struct {
	File

	mu     sync.Mutex
	file   *os.File
	info   os.FileInfo // identifies file
	size   int64
	due    time.Time // time of the next rotation; zero means never
	closed bool
}

func openFile(f File) (*rotating, error) {
	r := &rotating{File: f}
	return r, r.open()
}

// open opens the file for appending. The caller must hold mu, unless r is not shared yet.
func (r *rotating) open() error {
	if err := os.MkdirAll(filepath.Dir(r.Name), 0o750); err != nil {
		return err
	}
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
	r.file, r.info, r.size, r.due = file, info, info.Size(), r.Each.After(began)
	return nil
}

// Write writes one line, first rotating the file if necessary. A line is never split across files. If rotation fails, the old file stays in
// use.
func (r *rotating) Write(line []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return 0, os.ErrClosed
	}
	err := r.follow()
	full := r.Size > 0 && r.size > 0 && r.size+int64(len(line)) > r.Size
	over := !r.due.IsZero() && !time.Now().Before(r.due)
	if err == nil && (full || over) {
		err = r.next()
	}
	n, errWrite := r.file.Write(line)
	r.size += int64(n)
	return n, errors.Join(err, errWrite)
}

// follow notices that another program, such as logrotate, has removed, replaced or truncated the file. It runs before every line, because
// a periodic check would lose the lines in between.
func (r *rotating) follow() error {
	info, err := os.Stat(r.Name)
	switch {
	case err == nil && os.SameFile(info, r.info):
		r.size = info.Size()
	case err == nil, errors.Is(err, fs.ErrNotExist):
		return r.again()
	}
	return nil // if the path cannot be inspected, the open file still works
}

// next rotates the log: name becomes name.0, name.0 becomes name.1, and so on, up to Keep files. It then opens a new log file.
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

// again reopens the file by name, and closes the old handle on success.
func (r *rotating) again() error {
	old, oldInfo := r.file, r.info
	if err := r.open(); err != nil {
		return fmt.Errorf("reopen the log file: %w", err)
	}
	return errors.Join(moveStderr(oldInfo, r.file), old.Close())
}

func (r *rotating) reopen() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.again()
}

func (r *rotating) close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	return r.file.Close()
}

// Schedule is a rotation schedule in the syntax of RabbitMQ's log.file.rotation.date. Examples are $D0 (daily at midnight), $D16 (daily at
// 16:00), $W0D23 (Sundays at 23:00), $M1D0 (the first of each month) and $H30 (hourly at minute 30). The zero value means no rotation.
type Schedule struct {
	set                        bool
	month, week, hour, minutes int // -1 matches any value
}

// ParseSchedule parses a schedule. An empty string means never.
func ParseSchedule(text string) (Schedule, error) {
	if text == "" {
		return Schedule{}, nil
	}
	s := Schedule{set: true, month: -1, week: -1, hour: -1}
	rest, ok := strings.CutPrefix(text, "$")
	for _, part := range []struct {
		letter      string
		to          *int
		least, most int
	}{{"M", &s.month, 1, 31}, {"W", &s.week, 0, 6}, {"D", &s.hour, 0, 23}, {"H", &s.minutes, 0, 59}} {
		digits, found := strings.CutPrefix(rest, part.letter)
		if !found {
			continue
		}
		end := len(digits) - len(strings.TrimLeft(digits, "0123456789"))
		n, err := strconv.Atoi(digits[:end])
		if err != nil || n < part.least || n > part.most {
			return Schedule{}, fmt.Errorf("invalid rotation schedule %q: %s must be followed by a number from %d to %d", text, part.letter, part.least, part.most)
		}
		*part.to, rest = n, digits[end:]
	}
	if !ok || rest != "" || text == "$" {
		return Schedule{}, fmt.Errorf("invalid rotation schedule %q; use a value such as $D0 (every midnight)", text)
	}
	if s.hour < 0 && (s.month >= 0 || s.week >= 0) {
		s.hour = 0
	}
	return s, nil
}

// After returns the first scheduled time after t, or the zero time if there is none.
func (s Schedule) After(t time.Time) time.Time {
	if !s.set {
		return time.Time{}
	}
	next := time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), s.minutes, 0, 0, t.Location())
	for range 24 * 366 * 3 { // search 3 years, enough for the rarest schedule: the 31st of a month on a given weekday
		if next.After(t) && s.on(next) {
			return next
		}
		next = next.Add(time.Hour)
	}
	return time.Time{}
}

func (s Schedule) on(t time.Time) bool {
	return (s.hour < 0 || t.Hour() == s.hour) && (s.week < 0 || int(t.Weekday()) == s.week) && (s.month < 0 || t.Day() == s.month)
}
