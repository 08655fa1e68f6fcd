package queue

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/internal/varint"
)

// A batch is the payload of a log entry. All fixed-width numbers are little-endian; uv is a minimal unsigned varint.
// Every batch starts with two bytes:
//
//	version u8 = 1 | kind u8
//
// A publish batch (kind 1) holds messages and ends with a trailer for Apply:
//
//	head      version, kind, incarnation u64, epoch u64, seq u64
//	message   flags u8 (1: ttl, 2: priority, 4: died, 8: blind, 16: moves, 32: passed, 64: hops, 128: extensions),
//	          [ttl uv nanoseconds], [priority u8], [hops u8], [blind keys uv, each uv length and bytes],
//	          [extensions: uv length, not 0, and tagged values (extensions.go), of which a stamp (stamp.go) is the first],
//	          then exchange, routing key, properties, body: each uv length and bytes
//	trailer   count u32, offset u32 of each message by ordinal,
//	          sections u32, each: queues u32, ids u64 ascending, count u32, bytes u64,
//	          flags u8 (1: timed, 2: ranked, 4: stamped, 8: scheduled, 16: moves, 32: checked, 64: sequenced, 128: extended)
//	last      offset of the trailer u32
//
// Builder stores the messages in the order of their ordinals, so that each section is contiguous. Readers must not depend on that: very
// large batches, and those of earlier releases, are in arrival order. A sub-batch (sub_batch.go) is stored once and has several ordinals.
//
// Extensions exist from level 2. All message flags are in use, so further fields are extensions.
//
// A control batch (kind 2) is a list of commands, see control.go. A mixed batch (kind 3) holds both, see mixed.go.
const (
	batchVersion = 1

	kindPublish = 1
	kindControl = 2
	kindMixed   = 3

	publishHead  = 2 + 8 + 8 + 8
	sectionBytes = 4 + 4 + 8 + 1 // excluding the queue IDs

	hasTTL        = 1
	hasPriority   = 2
	hasDied       = 4
	hasBCC        = 8
	hasMoves      = 16
	hasPassed     = 32
	hasHops       = 64
	hasExtensions = 128

	inheritedFlags = hasTTL | hasPriority | hasMoves | hasExtensions // a section has each of these flags if any of its messages does
	hasStamps      = 4                                               // section flag only
	hasDueTimes    = 8                                               // section flag only; requires level 3
	hasChecks      = 32                                              // section flag only; requires level 3
	hasSequences   = 64                                              // section flag only; requires level 4
	sectionFlags   = inheritedFlags | hasStamps | hasDueTimes | hasChecks | hasSequences
)

// sectionFlagsOf returns the flags that a section inherits from a message.
func sectionFlagsOf(messageFlags byte, stamped, checked bool, e Extensions) byte {
	flags := messageFlags & inheritedFlags
	if stamped {
		flags |= hasStamps
	}
	if checked {
		flags |= hasChecks
	}
	if len(e) == 0 {
		return flags
	}
	if e.dueTag() != 0 {
		flags |= hasDueTimes
	}
	if e.entryFlags()&entryHasPublisher != 0 {
		flags |= hasSequences
	}
	return flags
}

// MaxBatchBytes is the maximum batch size, imposed by the 32-bit offsets. In practice, batches are sealed at much smaller sizes. Users of
// Builder must enforce their own message size limit.
const MaxBatchBytes = 1 << 31

var (
	// ErrMalformed means that a batch or snapshot is not validly encoded.
	ErrMalformed = errors.New("queue: malformed encoding")
	// ErrVersion means that a batch or snapshot was written by a newer version of this package.
	ErrVersion = errors.New("queue: data was written by a newer version")
)

func malformed(what string) error { return fmt.Errorf("%w: %s", ErrMalformed, what) }

// kindOf validates the two-byte batch header and returns the batch kind.
func kindOf(batch []byte) (byte, error) {
	switch {
	case len(batch) < 2:
		return 0, malformed("no batch head")
	case batch[0] > batchVersion:
		return 0, fmt.Errorf("%w: batch version %d, supported up to %d", ErrVersion, batch[0], batchVersion)
	case batch[0] != batchVersion:
		return 0, malformed("batch version 0")
	}
	return batch[1], nil
}

// reader adds the decoders of this package to a strict varint.Reader. Callers must check Failed when they finish.
type reader struct {
	varint.Reader
	vhost string // the last virtual host name read, reused to save allocations
}

func newReader(b []byte) reader { return reader{Reader: varint.NewStrictReader(b)} }
