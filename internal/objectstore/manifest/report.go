package manifest

import (
	"errors"
	"fmt"
	"time"
)

// ErrUnreadable means that a store fails to return one object, although it returns others.
var ErrUnreadable = errors.New("unreadable object")

// Entry is a stream that was found in a bucket.
type Entry struct {
	Location
	Written time.Time
	Manifest
	Err error // if it is set, the manifest is missing or invalid, and Manifest is empty
}

// Report compares a stream's objects with its manifest.
type Report struct {
	Objects     int    `json:"objects"`
	Messages    uint64 `json:"messages"` // that are intact
	BodyBytes   uint64 `json:"body_bytes"`
	FirstOffset uint64 `json:"first_offset"` // of the intact messages, if there are any
	LastOffset  uint64 `json:"last_offset"`
	Gaps        []Gap  `json:"gaps"` // in ascending order
	// Jumps lists where the offsets jump by a recovery epoch. An object that is missing there shows only in the number of objects.
	Jumps  []Jump    `json:"jumps"`
	Oldest time.Time `json:"-"` // the earliest timestamp of the intact messages
	// Superseded has the keys of the objects that are ignored, because another one has replaced some of their offsets.
	Superseded []string `json:"superseded_objects"`
}

// Jump is a range of offsets that a forced recovery or a restore has skipped.
type Jump struct {
	FirstOffset uint64 `json:"first_offset"`
	LastOffset  uint64 `json:"last_offset"`
}

func (j Jump) String() string {
	return fmt.Sprintf("note: the offsets jump over %d-%d, as they do after a forced recovery or a restore", j.FirstOffset, j.LastOffset)
}

// The causes of a Gap.
const (
	Missing    = "missing" // no object has the offsets
	Corrupt    = "corrupt"
	Unreadable = "unreadable" // see ErrUnreadable
)

// Gap is a range of offsets that cannot be restored.
type Gap struct {
	FirstOffset uint64 `json:"first_offset"`
	LastOffset  uint64 `json:"last_offset"`
	Cause       string `json:"cause"`
	Object      string `json:"object,omitempty"` // the key of a corrupt or unreadable object
	Detail      string `json:"detail,omitempty"`
}

func (g Gap) String() string {
	if g.Cause == Missing {
		return fmt.Sprintf("offsets %d-%d have no object", g.FirstOffset, g.LastOffset)
	}
	return fmt.Sprintf("offsets %d-%d are %s in %s (%s)", g.FirstOffset, g.LastOffset, g.Cause, g.Object, g.Detail)
}
