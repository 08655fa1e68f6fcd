package meta

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/snapshots"
	"github.com/warrenmq/warren/cluster/log/stable"
)

const (
	storeName   = "meta.db"
	lockTimeout = time.Second // how long to wait if another process has the database open
	crcBytes    = 4
	// reservedBytes is the disk space preallocated for the database. It keeps the database writable on a full disk.
	reservedBytes = 16 << 20
)

// ErrCorrupt means that a stored entry or value is corrupt.
var ErrCorrupt = errors.New("corrupt data in the meta group's store")

// OpenStores opens the meta group's stores in dir. The log, the hard state and the bootstrap state share one BoltDB file. Snapshots are
// stored next to that file. Every entry and value carries a CRC-32C, because BoltDB does not checksum user data.
func OpenStores(dir string) (Stores, io.Closer, error) {
	files := log.OSFS()
	if err := files.MkdirAll(dir); err != nil {
		return Stores{}, nil, fmt.Errorf("open the meta group's store: %w", err)
	}
	// Do not persist the freelist, because that would slow every commit. BoltDB rebuilds the freelist at startup.
	db, err := openDatabase(filepath.Join(dir, storeName), &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, Timeout: lockTimeout})
	if err != nil {
		return Stores{}, nil, fmt.Errorf("open the meta group's store in %s: %w", dir, err)
	}
	log.Reserve(filepath.Join(dir, storeName), reservedBytes) // preallocate space, because a write to a full disk would fail and stop the process
	taken, err := snapshots.Open(dir)
	if err == nil {
		err = files.SyncDir(dir) // the database holds Raft's votes, so its directory entry must survive a power failure
	}
	if err != nil {
		return Stores{}, nil, errors.Join(fmt.Errorf("open the meta group's store: %w", err), db.Close())
	}
	if err := check(dir, db); err != nil {
		return Stores{}, nil, errors.Join(fmt.Errorf("open the meta group's store in %s: %w", dir, err), db.Close())
	}
	return Stores{Log: checkedLog{db}, Stable: atomicVotes{checkedStable{db}}, Snapshots: taken}, db, nil
}

// check looks for corruption in the data needed at startup: the hard state and the log entries after the newest intact snapshot.
func check(dir string, db *database) error {
	intact, corrupt, err := snapshots.Reach(dir)
	if err != nil {
		return err
	}
	last, err := verifyVotes(db)
	if err == nil {
		_, err = verifyEntries(checkedLog{db}, min(intact+1, last), intact) // Raft reads the last entry even if a snapshot covers it, so always check that entry
	}
	if err == nil && corrupt > max(intact, last) {
		err = fmt.Errorf("snapshot up to entry %d: %w", corrupt, ErrCorrupt)
	}
	return err
}

// verifyVotes reads the hard state and the bootstrap state, and returns the last index of the log.
func verifyVotes(db *database) (last uint64, err error) {
	err = readable(func() (err error) {
		for _, key := range []string{bootstrapStateKey, "CurrentTerm", keyVoteTerm, keyVoteCandidate} {
			if _, err := (checkedStable{db}).Get([]byte(key)); err != nil && !errors.Is(err, stable.ErrNotFound) {
				return err
			}
		}
		last, err = db.LastIndex()
		return err
	})
	return last, err
}

// Verify reads the meta group's stores in dir without changing them. It returns the number of entries and the number of intact snapshots.
// If the stores were re-created after corruption ("renewed"), Verify fails unless they have started to resynchronize. If another process
// has the database open, Verify waits briefly and fails.
func Verify(dir string, renewed bool) (entries, intact int, err error) {
	path := filepath.Join(dir, storeName)
	if _, err := os.Stat(path); err != nil {
		return 0, 0, fmt.Errorf("the meta group's store: %w", err)
	}
	db, err := openDatabase(path, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return 0, 0, fmt.Errorf("open the meta group's store in %s: %w", dir, err)
	}
	reach, _, unread := snapshots.Reach(dir)
	if err = stable.CheckPages(path); err == nil {
		_, err = verifyVotes(db)
	}
	var first uint64
	if err == nil {
		first, err = db.FirstIndex()
	}
	if err == nil {
		entries, err = verifyEntries(checkedLog{db}, first, reach)
	}
	if err == nil {
		err = verifyResyncStarted(checkedStable{db}, renewed)
	}
	intact, corrupt := snapshots.Verify(dir)
	return entries, intact, errors.Join(err, unread, corrupt, db.Close())
}

// verifyResyncStarted returns an error if the stores were re-created after corruption and cannot resynchronize yet, because the leader has
// not demoted this node to a non-voter.
func verifyResyncStarted(stable raft.StableStore, renewed bool) error {
	kept, err := readBootstrapState(stable)
	if err == nil && (kept.GetLost() || (renewed && kept == nil)) {
		err = errors.New("the meta group's store was reset and has not started to resynchronize from the other nodes")
	}
	return err
}

// verifyEntries reads the log, starting at the given index. It tolerates missing entries up to the snapshot index, because a snapshot from
// a leader can be ahead of the local log.
func verifyEntries(l checkedLog, from, snapshot uint64) (entries int, err error) {
	err = readable(func() error {
		last, err := l.LastIndex()
		for i := max(from, 1); err == nil && i <= last; i++ {
			switch err = l.GetLog(i, new(raft.Log)); {
			case err == nil:
				entries++
			case !errors.Is(err, raft.ErrLogNotFound):
			case i <= snapshot:
				err = nil
			default:
				err = fmt.Errorf("entry %d is missing: %w", i, ErrCorrupt)
			}
		}
		return err
	})
	return entries, err
}

// readable runs the callback and converts a panic to ErrCorrupt, because BoltDB panics on corrupt pages.
func readable(read func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", ErrCorrupt, p)
		}
	}()
	return read()
}

// openDatabase checks the file for corruption and then opens it. Given a corrupt file, BoltDB may panic or silently fall back to an earlier
// transaction.
func openDatabase(path string, options *bbolt.Options) (db *database, err error) {
	if info, err := os.Stat(path); err == nil && info.Size() > 0 {
		err := stable.CheckMetas(path)
		if err == nil && !options.ReadOnly { // only a writable open makes BoltDB walk all pages, which can panic
			err = stable.CheckPages(path)
		}
		if errors.Is(err, log.ErrCorrupt) {
			err = fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		if err != nil {
			return nil, err
		}
	}
	err = readable(func() (err error) {
		db, err = newDatabase(path, options)
		return err
	})
	return db, err
}

func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) } // cheap, because hash/crc32 caches the table

// checkedLog appends a checksum of the whole entry to each entry's data.
type checkedLog struct{ raft.LogStore }

func (c checkedLog) StoreLog(e *raft.Log) error { return c.StoreLogs([]*raft.Log{e}) }

func (c checkedLog) StoreLogs(es []*raft.Log) error {
	signed := make([]*raft.Log, len(es))
	for i, e := range es {
		s := *e
		s.Data = binary.BigEndian.AppendUint32(append(make([]byte, 0, len(e.Data)+crcBytes), e.Data...), logChecksum(e, e.Data))
		signed[i] = &s
	}
	return c.LogStore.StoreLogs(signed)
}

func (c checkedLog) GetLog(index uint64, e *raft.Log) error {
	if err := c.LogStore.GetLog(index, e); err != nil {
		return err
	}
	n := len(e.Data) - crcBytes
	if n < 0 || e.Index != index || binary.BigEndian.Uint32(e.Data[n:]) != logChecksum(e, e.Data[:n]) {
		return fmt.Errorf("entry %d: %w", index, ErrCorrupt)
	}
	e.Data = e.Data[:n:n]
	return nil
}

func logChecksum(e *raft.Log, data []byte) uint32 {
	head := binary.BigEndian.AppendUint64(nil, e.Index)
	head = binary.BigEndian.AppendUint64(head, e.Term)
	head = append(head, byte(e.Type))
	return crc32.Update(crc32.Update(crc32.Checksum(head, castagnoli()), castagnoli(), e.Extensions), castagnoli(), data)
}

// checkedStable adds a checksum to the hard state and the bootstrap state.
type checkedStable struct{ db *database }

func (c checkedStable) Set(key, value []byte) error {
	b := append(make([]byte, 0, len(value)+crcBytes), value...)
	return c.db.Set(key, binary.BigEndian.AppendUint32(b, stableChecksum(key, value)))
}

func (c checkedStable) Get(key []byte) ([]byte, error) {
	b, err := c.db.Get(key)
	if err != nil {
		return nil, err
	}
	n := len(b) - crcBytes
	if n < 0 || binary.BigEndian.Uint32(b[n:]) != stableChecksum(key, b[:n]) {
		return nil, fmt.Errorf("value of %s: %w", key, ErrCorrupt)
	}
	return b[:n:n], nil
}

func (c checkedStable) SetUint64(key []byte, value uint64) error {
	return c.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (c checkedStable) GetUint64(key []byte) (uint64, error) {
	b, err := c.Get(key)
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, fmt.Errorf("value of %s: %w", key, ErrCorrupt)
	}
	return binary.BigEndian.Uint64(b), nil
}

func stableChecksum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli()), castagnoli(), value)
}

// database wraps the hashicorp/raft-boltdb store and translates its read errors into Warren's errors.
type database struct{ *raftboltdb.BoltStore }

func newDatabase(path string, options *bbolt.Options) (*database, error) {
	store, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options})
	if err != nil {
		return nil, err
	}
	return &database{store}, nil
}

// GetLog returns ErrCorrupt for an entry that cannot be decoded. The store's decoding errors have no distinct type, so GetLog treats every
// error that it does not recognize as corruption.
func (d *database) GetLog(index uint64, e *raft.Log) error {
	err := d.BoltStore.GetLog(index, e)
	if err == nil || errors.Is(err, raft.ErrLogNotFound) ||
		errors.Is(err, bolterrors.ErrDatabaseNotOpen) || errors.Is(err, bolterrors.ErrInvalidMapping) {
		return err
	}
	return fmt.Errorf("entry %d: %w: %w", index, ErrCorrupt, err)
}

// Get returns stable.ErrNotFound for a key that was never set.
func (d *database) Get(key []byte) ([]byte, error) {
	value, err := d.BoltStore.Get(key)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return nil, stable.ErrNotFound
	}
	return value, err
}

// hashicorp/raft stores a vote under these keys, in this order.
const (
	keyVoteTerm      = "LastVoteTerm"
	keyVoteCandidate = "LastVoteCand"
)

// A vote record consists of voteMarker, the term (8 bytes, big-endian) and the candidate.
const (
	voteMarker      = 0 // a valid node name never starts with this byte
	voteHeaderBytes = 1 + 8
)

// atomicVotes stores each vote atomically, although the underlying store writes only one key per transaction.
//
// Raft writes a vote's term first and its candidate second. A crash in between would pair the new term with the previous candidate. Raft
// would then grant that candidate a vote without comparing logs. So keyVoteCandidate holds a record with both the term and the candidate,
// and reads of either key use that record.
//
// The layout allows a downgrade to releases up to level 3, which read both keys directly. keyVoteTerm is still written for them. They read
// the record as the name of an unknown candidate, and so grant no vote in that term. Their next vote overwrites both keys in the old
// format. A record under a separate key would not be overwritten, and would be stale after the next upgrade.
//
// Raft reads and writes votes on one goroutine.
type atomicVotes struct{ raft.StableStore }

func (s atomicVotes) SetUint64(key []byte, value uint64) error {
	if string(key) == keyVoteTerm {
		err := s.convertBareCandidate()
		if err != nil {
			return err
		}
	}
	return s.StableStore.SetUint64(key, value)
}

// convertBareCandidate converts a vote stored by an earlier release into a vote record. Call it before overwriting keyVoteTerm, which holds
// the only copy of that vote's term.
func (s atomicVotes) convertBareCandidate() error {
	value, err := s.StableStore.Get([]byte(keyVoteCandidate))
	switch {
	case errors.Is(err, stable.ErrNotFound), isVoteRecord(value):
		return nil
	case err != nil:
		return err
	}
	return s.Set([]byte(keyVoteCandidate), value)
}

func (s atomicVotes) Set(key, value []byte) error {
	if string(key) == keyVoteCandidate {
		term, err := s.StableStore.GetUint64([]byte(keyVoteTerm))
		if err != nil && !errors.Is(err, stable.ErrNotFound) {
			return err
		}
		value = append(binary.BigEndian.AppendUint64([]byte{voteMarker}, term), value...)
	}
	return s.StableStore.Set(key, value)
}

func (s atomicVotes) GetUint64(key []byte) (uint64, error) {
	if string(key) == keyVoteTerm {
		value, err := s.StableStore.Get([]byte(keyVoteCandidate))
		if err != nil {
			return 0, err // a term without a candidate does not count as a vote
		}
		if isVoteRecord(value) {
			return binary.BigEndian.Uint64(value[1:]), nil
		}
	}
	return s.StableStore.GetUint64(key)
}

func (s atomicVotes) Get(key []byte) ([]byte, error) {
	value, err := s.StableStore.Get(key)
	if string(key) == keyVoteCandidate && isVoteRecord(value) {
		return value[voteHeaderBytes:], err
	}
	return value, err
}

func isVoteRecord(value []byte) bool { return len(value) >= voteHeaderBytes && value[0] == voteMarker }
