package log

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	formatVersion  = 1
	segmentSuffix  = ".seg"
	spareName      = "spare.tmp"
	lockName       = "LOCK"
	headerCopy     = 2048 // offset of the second copy of the header
	headerBytes    = 48
	compactionName = "rewrite.tmp"
	minSegment     = 64 << 10
	maxSegment     = 1 << 30
	maxFileBytes   = 1<<32 - 1 // offsets have 32 bits
	directoryGuess = 16 << 10  // size of the first read from the end of a file; usually covers the footer's directory
)

var segmentMagic = []byte("WARRENLG")

// ErrNewer means that a newer version of Warren has written the directory.
var ErrNewer = errors.New("log directory was written by a newer version")

// ErrCorrupt means that previously stored entries are corrupt or missing.
var ErrCorrupt = errors.New("log is corrupt")

// segment is one file of the log. Fields without a lock are set before the segment is shared.
type segment struct {
	number     uint64
	through    uint64 // a compacted segment replaces the segments numbered [number, through]
	generation uint32 // number of times that the segment's oldest content has been compacted

	nonce uint64
	seed  uint32 // checksum of number and nonce; seeds the checksums of the heads
	name  string
	// allocated is the initial size of the file.
	allocated int64
	recycled  bool // whether the file is reused, and so consists of previously written blocks

	lost bool // whether records were lost here and their group is unknown; compaction preserves this flag
	left bool // whether the segment is corrupt or partly unreadable; if so, it is never written or sealed

	mu        sync.RWMutex
	index     index
	end       int64     // upper bound on the end offset of the records
	size      int64     // file size
	sealed    bool      // whether the segment is closed to further writes
	checked   time.Time // time of the last complete read or write; zero if there was none since Open
	corruptAt time.Time // when the scrubber or compactor last found corruption here but had to keep the replica in service
	liveness  liveness

	faulty atomic.Bool // whether corruption was found; if so, the file is not reused

	handle *handle // guarded by files.mu
	gone   bool    // whether compaction has replaced the segment; guarded by files.mu
}

func newSegment(dir string, number, nonce uint64, allocated int64) *segment {
	return newCompacted(dir, number, number, 0, nonce, allocated)
}

// newCompacted returns a segment that replaces the segments in the range [number, through].
func newCompacted(dir string, number, through uint64, generation uint32, nonce uint64, allocated int64) *segment {
	var b [16]byte
	binary.LittleEndian.PutUint64(b[:], number)
	binary.LittleEndian.PutUint64(b[8:], nonce)
	return &segment{
		number:     number,
		through:    through,
		generation: generation,
		nonce:      nonce,
		seed:       checksum(b[:]),
		name:       path.Join(dir, segmentName(number, generation)),
		index:      index{},
		allocated:  allocated,
	}
}

func segmentName(number uint64, generation uint32) string {
	if generation == 0 {
		return fmt.Sprintf("%016x%s", number, segmentSuffix)
	}
	return fmt.Sprintf("%016x-%08x%s", number, generation, segmentSuffix)
}

// segmentNumber parses a segment's file name. It returns false if the name does not belong to a segment.
func segmentNumber(name string) (number uint64, generation uint32, ok bool) {
	digits, ok := strings.CutSuffix(name, segmentSuffix)
	if !ok {
		return 0, 0, false
	}
	digits, again, rewritten := strings.Cut(digits, "-")
	if len(digits) != 16 || (rewritten && len(again) != 8) {
		return 0, 0, false
	}
	number, err := strconv.ParseUint(digits, 16, 64)
	if err != nil || number == 0 {
		return 0, 0, false
	}
	if rewritten {
		g, err := strconv.ParseUint(again, 16, 32)
		if err != nil || g == 0 {
			return 0, 0, false
		}
		generation = uint32(g)
	}
	return number, generation, true
}

// headerBlock encodes the first block of the segment's file, which holds two copies of the header.
func (s *segment) headerBlock() []byte {
	b := make([]byte, blockBytes)
	copy(b, segmentMagic)
	le := binary.LittleEndian
	le.PutUint32(b[8:], formatVersion)
	le.PutUint64(b[12:], s.number)
	le.PutUint64(b[20:], s.nonce)
	le.PutUint32(b[28:], uint32(s.allocated))
	le.PutUint64(b[32:], s.through)
	le.PutUint32(b[40:], s.generation)
	le.PutUint32(b[44:], checksum(b[:44]))
	copy(b[headerCopy:], b[:headerBytes])
	return b
}

// parseHeaderBlock builds a segment from whichever copy of the header is intact.
func parseHeaderBlock(dir string, b []byte) (*segment, error) {
	if len(b) < headerCopy+headerBytes {
		return nil, fmt.Errorf("invalid segment header: %w", ErrCorrupt)
	}
	le := binary.LittleEndian
	for _, h := range [][]byte{b[:headerBytes], b[headerCopy : headerCopy+headerBytes]} {
		if !bytes.HasPrefix(h, segmentMagic) || le.Uint32(h[44:]) != checksum(h[:44]) {
			continue
		}
		if v := le.Uint32(h[8:]); v > formatVersion {
			return nil, fmt.Errorf("found format version %d, but this node supports up to %d: %w", v, formatVersion, ErrNewer)
		}
		number, through := le.Uint64(h[12:]), le.Uint64(h[32:])
		if through < number {
			break
		}
		return newCompacted(dir, number, through, le.Uint32(h[40:]), le.Uint64(h[20:]), int64(le.Uint32(h[28:]))), nil
	}
	return nil, fmt.Errorf("invalid segment header: %w", ErrCorrupt)
}
