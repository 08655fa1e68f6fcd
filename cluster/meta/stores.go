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
	"go.etcd.io/bbolt"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/snapshots"
	"github.com/warrenmq/warren/cluster/log/stable"
)

const (
	storeName   = "meta.db"
	lockTimeout = time.Second // of a database that another process has open
	crcBytes    = 4
	// roomBytes are reserved on the disk for the database: so much of it can be written
	// when the disk is full.
	roomBytes = 16 << 20
)

// ErrCorrupt says that an entry or a value was not what was written.
var ErrCorrupt = errors.New("corrupt data in the meta group's store")

// OpenStores opens what the meta group keeps in dir: log, votes and ledger in one
// BoltDB file, snapshots beside it. Each entry and each value carries a CRC-32C,
// which BoltDB lacks.
func OpenStores(dir string) (Stores, io.Closer, error) {
	files := log.OSFS()
	if err := files.MkdirAll(dir); err != nil {
		return Stores{}, nil, fmt.Errorf("open the meta group's store: %w", err)
	}
	// The freelist is rebuilt at the start; written, it would cost every commit.
	db, err := openDatabase(filepath.Join(dir, storeName), &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, Timeout: lockTimeout})
	if err != nil {
		return Stores{}, nil, fmt.Errorf("open the meta group's store in %s: %w", dir, err)
	}
	log.Reserve(filepath.Join(dir, storeName), roomBytes) // without it, a write that finds no room ends the process
	taken, err := snapshots.Open(dir)
	if err == nil {
		err = files.SyncDir(dir) // a power cut must not take away the file, with the votes in it
	}
	if err != nil {
		return Stores{}, nil, errors.Join(fmt.Errorf("open the meta group's store: %w", err), db.Close())
	}
	if err := check(dir, db); err != nil {
		return Stores{}, nil, errors.Join(fmt.Errorf("open the meta group's store in %s: %w", dir, err), db.Close())
	}
	return Stores{Log: checkedLog{db}, Stable: checkedStable{db}, Snapshots: taken}, db, nil
}

// check finds damage to what the group would go on with: votes and terms, and the log behind the newest whole snapshot.
func check(dir string, db *database) error {
	whole, damaged, err := snapshots.Reach(dir)
	if err != nil {
		return err
	}
	last, err := verifyVotes(db)
	if err == nil {
		_, err = verifyEntries(checkedLog{db}, min(whole+1, last), whole) // Raft looks at the last in any case
	}
	if err == nil && damaged > max(whole, last) {
		err = fmt.Errorf("snapshot up to entry %d: %w", damaged, ErrCorrupt)
	}
	return err
}

// verifyVotes reads what is beside the log, and returns where that ends.
func verifyVotes(db *database) (last uint64, err error) {
	err = readable(func() (err error) {
		for _, key := range []string{ledgerKey, "CurrentTerm", "LastVoteTerm", "LastVoteCand"} {
			if _, err := (checkedStable{db}).Get([]byte(key)); err != nil && !errors.Is(err, stable.ErrNotFound) {
				return err
			}
		}
		last, err = db.LastIndex()
		return err
	})
	return last, err
}

// Verify reads what the meta group keeps in dir, and changes nothing there. It returns how many entries and
// snapshots there are. What was renewed counts once the other nodes have begun to fill it. A process that has it
// open makes it wait for a moment, and fail.
func Verify(dir string, renewed bool) (entries, whole int, err error) {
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
		err = verifyFilled(checkedStable{db}, renewed)
	}
	whole, damaged := snapshots.Verify(dir)
	return entries, whole, errors.Join(err, unread, damaged, db.Close())
}

// verifyFilled refuses what stands in the place of damaged stores while it waits for the other nodes (Released).
func verifyFilled(stable raft.StableStore, renewed bool) error {
	kept, err := readLedger(stable)
	if err == nil && (kept.GetLost() || renewed && kept == nil) {
		err = errors.New("the meta group's store was reset and has not started to resynchronize from the other nodes")
	}
	return err
}

// verifyEntries reads the log from an entry on. Up to where a snapshot goes some may be missing: one that a leader sent goes
// further than the log did.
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

// readable runs a look at BoltDB, which panics over damaged pages.
func readable(look func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", ErrCorrupt, p)
		}
	}()
	return look()
}

// openDatabase opens BoltDB, which would panic over some damage, and over some go back to what was before.
func openDatabase(path string, options *bbolt.Options) (db *database, err error) {
	if info, err := os.Stat(path); err == nil && info.Size() > 0 {
		err := stable.CheckMetas(path)
		if err == nil && !options.ReadOnly { // only a writable open walks all pages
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

func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) } // made once by the library

// checkedLog puts a checksum behind the data of every entry, over all of it.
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

// checkedStable does the same for votes, terms and the ledger.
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
