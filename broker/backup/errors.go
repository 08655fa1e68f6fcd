package backup

import (
	"errors"
	"fmt"
)

// A Reader returns these errors for invalid input, wrapped in an *Error.
var (
	ErrNotBackup = errors.New("not a Warren backup")
	ErrVersion   = errors.New("unsupported backup format")
	ErrTruncated = errors.New("backup is truncated")
	ErrCorrupt   = errors.New("backup is corrupt")
	// ErrFailed means that the writer aborted the backup and recorded the reason in the file.
	ErrFailed = errors.New("backup was aborted")
)

// Error says why and where a backup is invalid.
type Error struct {
	Cause  error // one of the errors above, or an error of the underlying reader
	Offset int64 // position of the error in the file
	Detail string
}

func (e *Error) Error() string { return fmt.Sprintf("%v at byte %d: %s", e.Cause, e.Offset, e.Detail) }
func (e *Error) Unwrap() error { return e.Cause }

func errorAt(cause error, offset int64, format string, args ...any) error {
	return &Error{cause, offset, fmt.Sprintf(format, args...)}
}
