package streamentry

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/warrenmq/warren/broker/queue"
)

const (
	// DefaultUncompressed is the default of Limits.Uncompressed.
	DefaultUncompressed = 64 << 20
	// MaxUncompressed is the largest value of Limits.Uncompressed. It also limits a stored sub-batch, which stays readable if the setting
	// is lowered later.
	MaxUncompressed = 512 << 20

	// lengthBytes is the size of the length that precedes each record.
	lengthBytes = 4
	// maxKeptBytes is the largest output buffer that is reused.
	maxKeptBytes = 1 << 20
)

// Errors of Limits.Check and Limits.Validate.
var (
	ErrTooLarge = errors.New("sub-batch is too large")
	ErrInvalid  = errors.New("invalid sub-batch")
)

// Limits bound the size of a published sub-batch.
type Limits struct {
	Uncompressed int // bytes of all records with their lengths; 0 means DefaultUncompressed
	Message      int // bytes of one record; 0 means no limit
}

// Check validates the header of a sub-batch without allocating. If it passes, Validate allocates at most DecompressedSize(e) bytes.
func (l Limits) Check(e *queue.StreamEntry, data []byte) error {
	limit := min(cmp.Or(l.Uncompressed, DefaultUncompressed), MaxUncompressed)
	switch {
	case int64(e.Uncompressed) > int64(limit):
		return fmt.Errorf("%w: its uncompressed size is %d bytes, and stream.max_uncompressed_sub_entry_batch_size is %d", ErrTooLarge, e.Uncompressed, limit)
	case e.Codec > Zstd:
		return fmt.Errorf("%w: unknown compression codec %d", ErrInvalid, e.Codec)
	case e.Records == 0:
		return fmt.Errorf("%w: it has no records", ErrInvalid)
	case e.Uncompressed < lengthBytes*uint32(e.Records):
		return fmt.Errorf("%w: %d records do not fit in its uncompressed size of %d bytes", ErrInvalid, e.Records, e.Uncompressed)
	case e.Codec == None && len(data) != int(e.Uncompressed):
		return fmt.Errorf("%w: it has %d bytes, but declares %d", ErrInvalid, len(data), e.Uncompressed)
	}
	return nil
}

// DecompressedSize returns the memory that validating or opening an entry needs. It is 0 unless the entry is a compressed sub-batch.
func DecompressedSize(e *queue.StreamEntry) int {
	if e.Records == 0 || e.Codec == None {
		return 0
	}
	return int(e.Uncompressed)
}

var idleBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Validate checks that data is the sub-batch that e describes: it decompresses to the declared size, and consists of the declared number
// of records, each within the limit. The error wraps ErrTooLarge or ErrInvalid.
func (l Limits) Validate(e *queue.StreamEntry, data []byte) error {
	if err := l.Check(e, data); err != nil {
		return err
	}
	if e.Codec == None {
		return l.checkRecords(data, int(e.Records))
	}
	buffer := idleBuffers.Get().(*[]byte)
	defer idleBuffers.Put(buffer)
	records := resize(*buffer, int(e.Uncompressed))
	if cap(records) <= maxKeptBytes {
		*buffer = records
	}
	if err := decompress(records, data, e.Codec); err != nil {
		return fmt.Errorf("%w: codec %d, declared size %d: %w", ErrInvalid, e.Codec, e.Uncompressed, err)
	}
	return l.checkRecords(records, int(e.Records))
}

func (l Limits) checkRecords(records []byte, count int) error {
	for i := range count {
		record, rest, ok := cutRecord(records)
		if !ok {
			return fmt.Errorf("%w: record %d of %d is missing or truncated", ErrInvalid, i+1, count)
		}
		if l.Message > 0 && len(record) > l.Message {
			return fmt.Errorf("%w: record %d has %d bytes, and max_message_size is %d", ErrTooLarge, i+1, len(record), l.Message)
		}
		records = rest
	}
	if len(records) > 0 {
		return fmt.Errorf("%w: %d bytes follow its %d records", ErrInvalid, len(records), count)
	}
	return nil
}

// cutRecord returns the first record of uncompressed data.
func cutRecord(records []byte) (record, rest []byte, ok bool) {
	if len(records) < lengthBytes {
		return nil, nil, false
	}
	end := lengthBytes + int64(binary.BigEndian.Uint32(records))
	if end > int64(len(records)) {
		return nil, nil, false
	}
	return records[lengthBytes:end:end], records[end:], true
}

// resize returns n bytes of undefined content. It reuses b unless b is too small, or much too large.
func resize(b []byte, n int) []byte {
	if cap(b) < n || cap(b) > max(n, maxKeptBytes) {
		return make([]byte, n)
	}
	return b[:n]
}
