package manifest

import (
	"fmt"
	"time"
)

// Entry is a manifest that was found in a bucket.
type Entry struct {
	Location
	Written time.Time
	Manifest
	Err error // if it is set, the Manifest is empty
}

// Report compares a stream's objects with its manifest.
type Report struct {
	Objects     int    `json:"objects"`
	Messages    uint64 `json:"messages"` // that are intact
	BodyBytes   uint64 `json:"body_bytes"`
	FirstOffset uint64 `json:"first_offset"` // of the intact messages, if there are any
	LastOffset  uint64 `json:"last_offset"`
	Gaps        []Gap  `json:"gaps"` // in ascending order
	// Superseded has the keys of the objects that are ignored, because a newer one has some of the same offsets.
	Superseded []string `json:"superseded_objects"`
}

// The causes of a Gap.
const (
	Missing = "missing" // no object has the offsets
	Corrupt = "corrupt"
)

// Gap is a range of offsets that cannot be restored.
type Gap struct {
	FirstOffset uint64 `json:"first_offset"`
	LastOffset  uint64 `json:"last_offset"`
	Cause       string `json:"cause"`
	Object      string `json:"object,omitempty"` // the key of a corrupt object
	Detail      string `json:"detail,omitempty"`
}

func (g Gap) String() string {
	if g.Cause == Missing {
		return fmt.Sprintf("offsets %d-%d have no object", g.FirstOffset, g.LastOffset)
	}
	return fmt.Sprintf("offsets %d-%d are corrupt in %s (%s)", g.FirstOffset, g.LastOffset, g.Object, g.Detail)
}
