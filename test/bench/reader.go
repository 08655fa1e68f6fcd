//go:build linux

package bench

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"sync"
	"sync/atomic"
)

// reader is the goroutine that reads an AMQP 1.0, MQTT or STOMP connection.
type reader struct {
	running  sync.WaitGroup
	stopping atomic.Bool
}

// start calls read() in a loop until it fails. It calls report() for each completed message and for the final error.
func (r *reader) start(report func(error), read func() (completed bool, err error)) {
	r.running.Go(func() {
		for {
			completed, err := read()
			if err != nil {
				if !r.stopping.Load() {
					report(err)
				}
				return
			}
			if completed {
				report(nil)
			}
		}
	})
}

func (r *reader) stop(conn io.Closer) error {
	r.stopping.Store(true)
	defer r.running.Wait()
	return conn.Close()
}

// sequence assigns numbers to one publisher's messages, so that the consumer can detect loss, duplicates, reordering and corruption. Each
// body starts with the number and a checksum of the remaining bytes.
type sequence struct {
	count uint64
	body  []byte
}

const sequenceHeader = 8 + 4

// stamp returns a copy of body with the next sequence number and a checksum. The copy is valid until the next call.
func (s *sequence) stamp(body []byte) []byte {
	s.count++
	rest := body[sequenceHeader:]
	s.body = binary.BigEndian.AppendUint64(s.body[:0], s.count)
	s.body = append(binary.BigEndian.AppendUint32(s.body, crc32.ChecksumIEEE(rest)), rest...)
	return s.body
}

// check verifies that body has the next expected sequence number and a valid checksum.
func (s *sequence) check(body []byte) error {
	s.count++
	if len(body) < sequenceHeader || binary.BigEndian.Uint32(body[8:]) != crc32.ChecksumIEEE(body[sequenceHeader:]) {
		return fmt.Errorf("delivery %d has a corrupt body of %d bytes", s.count, len(body))
	}
	if n := binary.BigEndian.Uint64(body); n != s.count {
		return fmt.Errorf("delivery %d is message %d, so the broker dropped, repeated or reordered messages", s.count, n)
	}
	return nil
}
