package mqttcopy

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cmd/node/internal/standby/setsync"
	"github.com/warrenmq/warren/internal/varint"
)

// A node of either cluster reads its retained messages through these requests to the group's leader. A fingerprint identifies a topic and
// the position of its message in the log, so it shows a change without reading the message.
const (
	// The request has a version. The response has the current version and, if that differs, the setsync.Table of the fingerprints.
	scanFingerprints = iota + 1
	// The request has a setsync.Selection and the first key. The response has the key of the next page, which is empty after the last,
	// and then a fingerprint u64 and a setsync.Item for each message. A value is the logged properties, with a length prefix, and the body.
	scanMessages
	// The response has the pieces of the part for claims, each with a length prefix. Any queue group takes this request.
	scanClaims
)

const (
	// topicsPerLock is the number of topics that a scan examines while it holds the lock of the group's state.
	topicsPerLock = 4096
	// A page ends once it has pageBytes, where each message counts its size plus itemBytes.
	pageBytes = 1 << 20
	itemBytes = 64
)

var errScan = errors.New("malformed scan of retained messages between nodes")

// Log is the part of leader.Log that ServeScan needs.
type Log interface {
	Message(ref queue.Ref) (m queue.Message, fromDisk bool, err error)
	Locked(f func(*queue.State))
}

// ServeScan handles a request of Store.Scan on the group's leader. It includes expired messages. It fails if a message is replaced and
// compacted away during the request, which can then be repeated.
func ServeScan(log Log, request []byte) ([]byte, error) {
	r := varint.NewReader(request)
	switch r.Byte() {
	case scanFingerprints:
		return fingerprints(log, r.Rest()), nil
	case scanClaims:
		return listClaims(log), nil
	case scanMessages:
		buckets := setsync.ReadSelection(&r)
		if vhost, topic, err := parseKey(r.Rest()); err == nil {
			return readPage(log, buckets, vhost, topic)
		}
	}
	return nil, errScan
}

func fingerprints(log Log, known []byte) []byte {
	var version []byte
	log.Locked(func(s *queue.State) {
		version = varint.AppendUvarints(nil, s.Retained().Version(), s.Retained().Ledger().Lost)
	})
	response := varint.AppendString(nil, string(version))
	if slices.Equal(version, known) {
		return response
	}
	var table setsync.Table
	walk(log, "", "", func(key []byte, e queue.RetainedEntry) bool {
		table.Add(setsync.Bucket(key), fingerprint(key, e.Ref))
		return true
	})
	return table.Append(response)
}

func fingerprint(key []byte, ref queue.Ref) uint64 {
	return mix(mix(uint64(crc32.ChecksumIEEE(key))<<32|uint64(ref.Ordinal)) + ref.Index)
}

// mix is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func readPage(log Log, buckets *setsync.Selection, vhost, topic string) ([]byte, error) {
	type match struct {
		key []byte
		ref queue.Ref
	}
	var matches []match
	next, size := "", 0
	walk(log, vhost, topic, func(key []byte, e queue.RetainedEntry) bool {
		if size >= pageBytes {
			next = string(key)
			return false
		}
		if buckets.Has(key) {
			matches, size = append(matches, match{slices.Clone(key), e.Ref}), size+int(e.Size)+itemBytes
		}
		return true
	})
	slices.SortFunc(matches, func(a, b match) int { return cmp.Compare(a.ref.Index, b.ref.Index) }) // loads each log entry once
	page := varint.AppendString(make([]byte, 0, size), next)
	var value []byte
	for _, found := range matches {
		m, _, err := log.Message(found.ref)
		if err != nil {
			_, topic, _ := parseKey(found.key)
			return nil, fmt.Errorf("read the retained message for topic %.300q: %w", topic, err)
		}
		value = append(append(binary.AppendUvarint(value[:0], uint64(len(m.Properties))), m.Properties...), m.Body...)
		page = setsync.Item{Key: found.key, Value: value}.Append(binary.LittleEndian.AppendUint64(page, fingerprint(found.key, found.ref)))
	}
	return page, nil
}

// walk visits the index from the given topic on, until the callback returns false. The callback runs under the lock.
func walk(log Log, fromVHost, fromTopic string, visit func(key []byte, e queue.RetainedEntry) bool) {
	var key []byte
	for more := true; more; {
		more = false
		log.Locked(func(s *queue.State) {
			vhosts, examined := s.Retained().VHosts(), 0
			first, _ := slices.BinarySearch(vhosts, fromVHost)
			for _, vhost := range vhosts[first:] {
				if vhost != fromVHost {
					fromVHost, fromTopic = vhost, ""
				}
				for topic, e := range s.Retained().From(vhost, fromTopic) {
					if examined++; examined > topicsPerLock {
						fromTopic, more = topic, true
						return
					}
					if key = appendKey(key[:0], vhost, topic); !visit(key, e) {
						return
					}
				}
			}
		})
	}
}
