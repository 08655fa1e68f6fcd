//go:build !linux

package relay

import (
	"context"
	"os"
)

// awaitDrained returns at once, because only Linux tells a pipe's writer how many bytes are unread.
func awaitDrained(context.Context, *os.File) error { return nil }
