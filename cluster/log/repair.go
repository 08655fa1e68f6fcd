package log

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path"
	"slices"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/internal/wait"
)

// corruptRecordsMax limits a group's list of corrupt records. Leaving further records off the list is safe, because every read verifies its
// record and so finds the corruption again.
const corruptRecordsMax = 1024

var (
	// ErrCorruptRecord means that one entry is corrupt but the group's other entries are usable. See Config.RepairRecords.
	ErrCorruptRecord = fmt.Errorf("%w in one record", ErrCorrupt)
	// ErrCopyDiffers means that a payload cannot take the place of a corrupt record.
	ErrCopyDiffers = errors.New("the copy does not match the corrupt record")
)

// CorruptRecord is a stored entry that failed verification. A repair overwrites the record in place, and so needs neither free space nor a
// new file format.
type CorruptRecord struct {
	at     location
	offset int64
	end    int64 // where the record ends; an upper bound if the head is unusable
	head   head  // zero if the head is corrupt or the record is unreadable; such a record cannot be overwritten

	readErr error // set if the disk refused the read, so that the record may be intact
}

// Index returns the index of the entry.
func (r *CorruptRecord) Index() uint64 { return r.at.index }

// Term returns the term of the entry, or 0 if the record is beyond repair.
func (r *CorruptRecord) Term() uint64 { return r.head.term }

// File returns the name of the record's segment within the log directory.
func (r *CorruptRecord) File() string { return path.Base(r.at.seg.name) }

// ReadError returns the error with which the disk refused to read the record. It returns nil if the record was read and is corrupt.
func (r *CorruptRecord) ReadError() error { return r.readErr }

// Recheck reads the record again, and reports whether r still describes it. A record that is now intact leaves Group.CorruptRecords. One
// that fails in another way is replaced there.
func (r *CorruptRecord) Recheck() (unchanged bool, err error) {
	l := r.at.group.log
	l.repairing <- struct{}{}
	defer func() { <-l.repairing }()
	f, err := l.files.acquire(r.at.seg)
	if errors.Is(err, errGone) {
		return false, nil // CorruptRecords omits the record from now on
	} else if err != nil {
		return false, err
	}
	defer l.files.release(r.at.seg)
	now, err := diagnose(f, r.at)
	switch {
	case err != nil:
		return false, err
	case now == nil && r.at.current():
		l.cfg.Logger.Warn("log entry is readable again; check the disk", "group", r.at.group.id, "index", r.at.index)
		r.repaired()
	case now == nil || now.offset != r.offset:
		r.Forget()
	case now.failsLike(r):
		return true, nil
	default:
		now.update()
	}
	return false, nil
}

func (r *CorruptRecord) failsLike(other *CorruptRecord) bool {
	return r.head == other.head && (r.readErr == nil) == (other.readErr == nil)
}

// CorruptRecords returns the group's known corrupt records. It omits records that are no longer part of the log.
func (g *Group) CorruptRecords() []*CorruptRecord {
	g.mu.RLock()
	records := slices.Clone(g.corruptRecords)
	g.mu.RUnlock()
	var current []*CorruptRecord
	for _, r := range records {
		if r.obsolete() {
			r.Forget()
		} else {
			current = append(current, r)
		}
	}
	return current
}

// CorruptionFound returns a channel that receives a value after a record was added to CorruptRecords.
func (g *Group) CorruptionFound() <-chan struct{} { return g.corruptionFound }

// obsolete reports whether the entry was truncated, dropped, replaced or compacted away.
func (r *CorruptRecord) obsolete() bool {
	if !r.at.current() {
		return true
	}
	files := r.at.group.log.files
	f, err := files.acquire(r.at.seg)
	if err != nil {
		return errors.Is(err, errGone)
	}
	defer files.release(r.at.seg)
	places, _, err := r.at.seg.places(f, r.at, 1)
	return errors.Is(err, raft.ErrLogNotFound) || (err == nil && int64(places[0].offset) != r.offset)
}

// current reports whether the group still has the entry in p's segment.
func (p *location) current() bool {
	p.group.mu.RLock()
	defer p.group.mu.RUnlock()
	return p.group.hasLocked(p)
}

// Forget removes r from Group.CorruptRecords. Call it when the record is no longer needed.
func (r *CorruptRecord) Forget() {
	g := r.at.group
	g.mu.Lock()
	defer g.mu.Unlock()
	g.corruptRecords = slices.DeleteFunc(g.corruptRecords, func(other *CorruptRecord) bool { return other == r })
	g.log.wakeCompactor()
}

// Restore durably overwrites the corrupt body with an intact copy. It returns ErrCopyDiffers unless the copy equals the original.
func (r *CorruptRecord) Restore(body []byte) error {
	if r.head.kind == 0 || len(body) != int(r.head.bodyBytes) || checksum(body) != r.head.bodyCRC {
		return ErrCopyDiffers
	}
	return r.overwrite(patch{r.offset + headBytes, body})
}

// Replace durably overwrites the record with a differently compacted copy, which must contain all live messages. It returns ErrCopyDiffers
// if the copy is larger than the record, or if Raft still needs the entry. A smaller copy is padded to the record's size in the Extensions
// field. The padding is harmless, because only Raft uses that field, and Raft no longer reads the entry.
func (r *CorruptRecord) Replace(payload []byte) error {
	h := r.head
	if h.kind == 0 || len(payload) > int(h.bodyBytes) || (!r.at.ingested && r.at.index > r.at.group.view().released) {
		return ErrCopyDiffers
	}
	encoded, body := make([]byte, headBytes), make([]byte, h.bodyBytes)
	h.extBytes = h.bodyBytes - uint32(len(payload))
	copy(body[h.extBytes:], payload)
	h.bodyCRC = checksum(body)
	h.put(encoded)
	stamp(encoded, r.at.seg.seed, int64(h.synced))
	return r.overwrite(patch{r.offset + headBytes, body}, patch{r.offset, encoded})
}

func (r *CorruptRecord) overwrite(patches ...patch) error {
	l := r.at.group.log
	l.repairing <- struct{}{}
	defer func() { <-l.repairing }()
	if _, err := l.files.acquire(r.at.seg); err != nil {
		return err
	}
	defer l.files.release(r.at.seg)
	if err := l.overwrite(r.at.seg, patches...); err != nil {
		return err
	}
	r.repaired()
	return nil
}

// Reconstruct looks for a single flipped bit that explains the checksum mismatch. It returns the corrected entry, or ErrCorruptRecord. The
// result is only a guess: in a 1 MiB entry, multi-bit corruption has a 1 in 512 chance of a false match. The guess is therefore not stored,
// and its message bodies must not be served.
func (r *CorruptRecord) Reconstruct() (raft.Log, error) {
	files := r.at.group.log.files
	f, err := files.acquire(r.at.seg)
	if err != nil {
		return raft.Log{}, err
	}
	defer files.release(r.at.seg)
	body := make([]byte, r.head.bodyBytes)
	if err := readWritten(f, body, r.offset+headBytes); err != nil {
		return raft.Log{}, err
	}
	// A CRC is linear, so flipping a bit changes it by a value that depends only on the bit's distance from the end. Compute that value for
	// each bit, from the end backward, until it equals the observed difference.
	difference, effect := checksum(body)^r.head.bodyCRC, uint32(1)
	for bit := int64(len(body))*8 - 1; bit >= 0; bit-- {
		effect = effect>>1 ^ effect&1*crc32.Castagnoli
		if effect == difference {
			body[bit/8] ^= 1 << (bit % 8)
			return r.head.entry(body), nil
		}
	}
	return raft.Log{}, ErrCorruptRecord
}

// isolate tries to confine the corruption at p to a single record. On success, it returns ErrCorruptRecord. It returns errGone if the read
// should be repeated, and nil if the whole group must be marked corrupt.
func (l *Log) isolate(p location, cause error) error {
	if !l.cfg.RepairRecords || p.seg == nil || !errors.Is(cause, ErrCorrupt) || p.group.check() != nil {
		return nil
	}
	l.repairing <- struct{}{}
	defer func() { <-l.repairing }()
	f, err := l.files.acquire(p.seg)
	if err != nil {
		return err
	}
	defer l.files.release(p.seg)
	r, err := diagnose(f, p)
	if err != nil || (r != nil && r.head.kind == 0 && !r.listed()) {
		p.seg.mu.RLock()
		sealed := p.seg.sealed
		p.seg.mu.RUnlock()
		if l.repairStructure(p.seg, sealed) {
			return errGone
		}
	}
	switch {
	case err != nil:
		return nil
	case r == nil || !p.current():
		return errGone
	}
	r.list(cause)
	if r.readErr != nil {
		return fmt.Errorf("segment %d at offset %d: %w: %w", p.seg.number, r.offset, ErrCorruptRecord, r.readErr)
	}
	return fmt.Errorf("segment %d at offset %d: %w", p.seg.number, r.offset, ErrCorruptRecord)
}

// diagnose rereads the record at p. It returns a CorruptRecord, or nil if it finds no corruption. An error means that the footer is
// unusable.
func diagnose(f File, p location) (*CorruptRecord, error) {
	if p.index == 0 {
		_, _, err := p.seg.catalog(f, p.group.id)
		return nil, err
	}
	places, limit, err := p.seg.places(f, p, aheadEntries)
	if errors.Is(err, raft.ErrLogNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	r := &CorruptRecord{at: p, offset: int64(places[0].offset), end: limit}
	if len(places) > 1 && places[1].offset > places[0].offset {
		r.end = min(int64(places[1].offset), limit)
	}
	if checkOffset(places[0].offset, limit) != nil {
		return r, nil
	}
	b := make([]byte, headBytes)
	if err = readFull(f, b, r.offset); err == nil {
		if _, err = p.seg.entry(f, b, r.offset, p, limit); err == nil {
			return nil, nil
		}
		if h, ok := p.seg.entryHead(b, r.offset, p, limit); ok {
			r.end = r.offset + headBytes + int64(h.bodyBytes)
		}
	}
	switch {
	case errors.Is(err, errBodyChecksum):
		r.head, _ = parseHead(b, p.seg.seed)
	case unreadable(err):
		r.readErr = syscall.EIO
	case !errors.Is(err, ErrCorrupt) && !errors.Is(err, io.ErrUnexpectedEOF):
		r.readErr = err
	}
	return r, nil
}

func (r *CorruptRecord) listed() bool {
	g := r.at.group
	g.mu.RLock()
	defer g.mu.RUnlock()
	return slices.ContainsFunc(g.corruptRecords, r.sameRecord)
}

func (r *CorruptRecord) sameRecord(other *CorruptRecord) bool {
	return other.at.seg == r.at.seg && other.offset == r.offset && other.at.index == r.at.index
}

// update replaces an outdated description of the record in CorruptRecords. It reports whether the record is listed.
func (r *CorruptRecord) update() (listed bool) {
	g := r.at.group
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.IndexFunc(g.corruptRecords, r.sameRecord)
	if i >= 0 && !r.failsLike(g.corruptRecords[i]) {
		g.corruptRecords[i] = r
	}
	return i >= 0
}

// list adds the record to CorruptRecords. The caller holds Log.repairing.
func (r *CorruptRecord) list(cause error) {
	if r.update() {
		return
	}
	g := r.at.group
	r.at.seg.faulty.Store(true)
	g.mu.Lock()
	if len(g.corruptRecords) < corruptRecordsMax {
		g.corruptRecords = append(g.corruptRecords, r)
	}
	g.mu.Unlock()
	g.log.stats.corruptions.Add(1)
	g.log.cfg.Logger.Error("corrupt log entry detected", "group", g.id, "index", r.at.index, "error", cause)
	wait.Signal(g.corruptionFound)
}

// isolateScanned creates a CorruptRecord for each corrupt body that Open found in an unsealed segment.
func (l *Log) isolateScanned(all []found) {
	for _, f := range all {
		if f.scan == nil {
			continue
		}
		for _, it := range f.scan.items {
			if l.isolates(it) {
				p := location{group: l.groups[it.group], index: it.index, seg: f.seg, ingested: it.kind == kindIngested}
				_ = l.isolate(p, fmt.Errorf("%w in segment %d: %w", errBodyChecksum, f.seg.number, ErrCorrupt)) // ignore failures, because the next read of the record finds the corruption again
			}
		}
	}
}

// isolates reports whether a bad record found at startup can be repaired individually, without marking its whole group corrupt.
func (l *Log) isolates(it item) bool {
	return l.cfg.RepairRecords && it.state == badBody && !it.unread && (it.kind == kindEntry || it.kind == kindIngested)
}
