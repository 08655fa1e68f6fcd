package workerstate

import (
	"errors"

	"github.com/warrenmq/warren/internal/varint"
)

// formatVersion is written at the start of every batch and snapshot.
const formatVersion = 1

var errFormat = errors.New("unrecognized format of shovel and federation link state; it is corrupt or was written by a newer version of Warren")

// EncodeBatch encodes a batch of commands for the meta group's log.
func EncodeBatch(batch []Command) []byte {
	var w writer
	w.uint(formatVersion, uint64(len(batch)))
	for i := range batch {
		c := &batch[i]
		w.uint(uint64(c.Action), c.Revision, c.Sequence)
		w.key(c.Key)
		w.assignment(c.Assignment)
		w.bool(c.KeepCheckpoint)
		w.string(string(c.Checkpoint), c.Parameter)
	}
	return w
}

// DecodeBatch reverses EncodeBatch.
func DecodeBatch(b []byte) (batch []Command, err error) {
	r := newReader(b)
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		action := r.Uvarint()
		r.require(action >= uint64(Assign) && action <= uint64(Mirror))
		batch = append(batch, Command{Action: Action(action), Revision: r.Uvarint(), Sequence: r.Uvarint(), Key: r.key(),
			Assignment: r.assignment(), KeepCheckpoint: r.bool(), Checkpoint: r.clone(), Parameter: r.string()})
	}
	if !r.Done() {
		return nil, errFormat
	}
	return batch, nil
}

// Snapshot encodes the state deterministically. The result is empty if no worker has ever existed.
func (s *State) Snapshot() []byte {
	if s.generation == 0 {
		return nil
	}
	var w writer
	w.uint(formatVersion, s.generation, uint64(len(s.records)))
	for _, r := range s.sorted() {
		w.key(r.Key)
		w.assignment(r.Owner)
		w.uint(r.Revision, r.savedGeneration, r.savedSequence)
		w.bool(r.Removed)
		w.string(string(r.Checkpoint))
		w.uint(uint64(len(r.Stopping)))
		for _, a := range r.Stopping {
			w.assignment(a)
		}
	}
	return w
}

// Restore reverses Snapshot.
func Restore(snapshot []byte) (*State, error) {
	s := New()
	if len(snapshot) == 0 {
		return s, nil
	}
	r := newReader(snapshot)
	s.generation = r.Uvarint()
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		rec := Record{Key: r.key(), Owner: r.assignment(), Revision: r.Uvarint(), savedGeneration: r.Uvarint(),
			savedSequence: r.Uvarint(), Removed: r.bool(), Checkpoint: r.clone()}
		for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
			rec.Stopping = append(rec.Stopping, r.assignment())
		}
		_, duplicate := s.records[rec.Key]
		r.require(!duplicate && rec.Owner.Generation > 0 && rec.Owner.Generation <= s.generation)
		s.records[rec.Key] = rec
	}
	if !r.Done() {
		return nil, errFormat
	}
	return s, nil
}

type writer []byte

func (w *writer) uint(values ...uint64) { *w = varint.AppendUvarints(*w, values...) }

func (w *writer) bool(b bool) { *w = varint.AppendBool(*w, b) }

func (w *writer) string(values ...string) {
	for _, s := range values {
		*w = varint.AppendString(*w, s)
	}
}

func (w *writer) key(k Key) { w.string(string(k.Kind), k.VHost, k.Name) }

func (w *writer) assignment(a Assignment) {
	w.string(a.Process.Node)
	w.uint(a.Process.Epoch, a.Generation)
}

// reader decodes batches and snapshots. After the first failure, all reads return zero values.
type reader struct{ varint.Reader }

func newReader(b []byte) *reader {
	r := &reader{varint.NewReader(b)}
	r.require(r.Uvarint() == formatVersion)
	return r
}

func (r *reader) require(ok bool) {
	if !ok {
		r.Fail()
	}
}

func (r *reader) bool() bool { return r.Uvarint() != 0 }

// clone reads a byte string and copies it. It returns nil for an empty one.
func (r *reader) clone() []byte { return append([]byte(nil), r.Bytes()...) }

func (r *reader) string() string { return string(r.Bytes()) }

func (r *reader) key() Key { return Key{Kind(r.string()), r.string(), r.string()} }

func (r *reader) assignment() Assignment {
	return Assignment{Process{r.string(), r.Uvarint()}, r.Uvarint()}
}
