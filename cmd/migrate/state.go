package migrate

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/warrenmq/warren/internal/stabletext"
)

const stateVersion = 1

var (
	stateBucket = []byte("migration")
	headerKey   = []byte("header")
)

// header identifies a migration.
type header struct {
	Version        int
	ID             string // migration ID, used in the names of the temporary user and exchanges
	Source, Target string // cluster IDs
	Imported       bool
}

// record holds one queue's progress across all runs of the migration.
type record struct {
	Before     int64 // the queue's message count in Warren, excluding the moved messages
	Moved      int64 // moved messages, excluding duplicates
	Duplicates int64 // found by earlier comparisons
	NextOffset int64 // stream offset below which all messages are copied
	Requeues   int64 // number of passes that may have requeued messages at the source

	Conversion string `json:",omitempty"` // reason why moved messages may have been converted between protocols
	Raised     bool   `json:",omitempty"` // true if the temporary policy may exist at the source

	// State files from earlier releases lack these fields.
	Ledger       *ledger // baseline of the queue's message counters in Warren; nil if Warren had no counters
	Skipped      int64   // number of stream offsets missing between the copied messages
	AcceptedGaps int64   // number of undelivered offsets accepted by the operator
	CopiedLength *int64  // the source stream's length when it was last fully copied

	StreamProtocol bool  `json:",omitempty"` // the stream is copied over the stream protocol; Warren then has the current Moved and NextOffset
	SkippedUntil   int64 `json:",omitempty"` // with StreamProtocol, the end of the offsets that Skipped counts

	Unchecked   bool  // whether messages were moved since the last successful comparison
	Interrupted bool  // whether a pass was interrupted since the last successful comparison
	Consumed    bool  // whether the Warren queue has had consumers since the last successful comparison
	Exchange    bool  // true if the temporary exchange may exist
	Pass        *pass // the running or interrupted pass, if any
}

// pass holds a queue's counts at the start of one attempt to move its messages. After a crash, they reveal the attempt's progress.
type pass struct{ Source, SourceConsumers, Target int64 }

// state is an open, locked state file. Every write is synced. The file holds no secrets.
type state struct{ db *bolt.DB }

func open(path string, readOnly bool) (*state, error) {
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: readOnly, Timeout: time.Nanosecond}) // do not wait for the lock
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, fmt.Errorf("another migration is running with the state file %s", path)
	case err != nil:
		return nil, fmt.Errorf("cannot open the state file %s: %w; choose another file with --state", path, err)
	}
	return &state{db}, nil
}

// readHeader returns the stored header for a migration between the two clusters. If the file has no header, it returns a new header.
func readHeader(path, source, target string) (h header, err error) {
	h = header{Version: stateVersion, ID: strings.ToLower(rand.Text()[:8]), Source: source, Target: target}
	switch err := readValue(path, headerKey, &h); {
	case err != nil:
		return h, err
	case h.Version != stateVersion:
		return h, fmt.Errorf("the state file %s has version %d; continue with the warrenctl that wrote it", path, h.Version)
	case h.Source != source || h.Target != target:
		return h, fmt.Errorf("the state file %s belongs to a migration between other clusters; choose another file with --state", path)
	}
	return h, nil
}

// readRecord returns a queue's record without creating or changing the state file.
func readRecord(path string, q queueName) (r record, err error) {
	err = readValue(path, q.key(), &r)
	return r, err
}

// readValue reads one value without changing the state file. A missing or empty file has no values.
func readValue(path string, key []byte, into any) error {
	if info, err := os.Stat(path); errors.Is(err, os.ErrNotExist) || (err == nil && info.Size() == 0) {
		return nil
	}
	s, err := open(path, true)
	if err != nil {
		return err
	}
	return errors.Join(s.get(key, into), s.close())
}

func openState(path string, h header) (*state, error) {
	s, err := open(path, false)
	if err != nil {
		return nil, err
	}
	stored := h
	if err = s.get(headerKey, &stored); err == nil && stored.ID != h.ID {
		err = fmt.Errorf("another migration has just created the state file %s", path)
	}
	if err == nil {
		err = s.saveHeader(h)
	}
	if err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

func (s *state) close() error { return s.db.Close() }

func (s *state) saveHeader(h header) error { return s.put(headerKey, h) }

func (q queueName) key() []byte {
	return []byte(stabletext.Quote(q.vhost) + " " + stabletext.Quote(q.name))
}

func (s *state) save(j *job) error { return s.put(j.key(), j.record) }

func (s *state) load(q queueName) (r record, err error) {
	err = s.get(q.key(), &r)
	return r, err
}

// get decodes a stored value. If the key is missing, the destination is unchanged.
func (s *state) get(key []byte, into any) error {
	return s.db.View(func(tx *bolt.Tx) error {
		bucket := tx.Bucket(stateBucket)
		if bucket == nil || bucket.Get(key) == nil {
			return nil
		}
		if err := json.Unmarshal(bucket.Get(key), into); err != nil {
			return fmt.Errorf("the state file %s is corrupt: %w", s.db.Path(), err)
		}
		return nil
	})
}

func (s *state) put(key []byte, v any) error {
	err := s.db.Update(func(tx *bolt.Tx) error {
		value, err := json.Marshal(v)
		if err != nil {
			return err
		}
		bucket, err := tx.CreateBucketIfNotExists(stateBucket)
		if err != nil {
			return err
		}
		return bucket.Put(key, value)
	})
	if err != nil {
		return fatal{fmt.Errorf("cannot write the state file %s: %w", s.db.Path(), err)}
	}
	return nil
}
