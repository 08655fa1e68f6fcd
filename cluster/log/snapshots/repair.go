package snapshots

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/hashicorp/raft"
)

// metaBytesMax is the size of the largest metadata file to search for a flipped bit. The search takes quadratic time.
const metaBytesMax = 4 << 10

// EnableRepair lets List and Open repair a single flipped bit in a snapshot, logging each repair. A single-replica group has no other
// remedy, since no peer has a copy and the log entries that the snapshot covers are gone. Call EnableRepair before using the store.
func (s *Store) EnableRepair(logger *slog.Logger) { s.repairer = &repairer{logger: logger} }

// readMeta reads a snapshot's metadata file. If the metadata is inconsistent and repair is enabled, it tries a repair first.
func (s *Store) readMeta(id string) ([]byte, error) {
	dir := filepath.Join(s.dir, id)
	b, err := os.ReadFile(filepath.Join(dir, metaName))
	if err != nil || s.repairer == nil {
		return b, err
	}
	m, ok := parseMeta(b, id)
	state, err := os.Stat(filepath.Join(dir, stateName))
	if err != nil || (ok && m.Size == state.Size()) {
		return b, nil // nothing to repair: the metadata is consistent, or the state file is missing, which Open reports
	}
	err = s.repairer.repair(dir)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(filepath.Join(dir, metaName))
}

type repairer struct {
	mu     sync.Mutex // serializes repairs, because a second concurrent repair would flip the corrected bit back
	logger *slog.Logger
}

// repair corrects a single flipped bit in the snapshot in dir. The caller must then verify the snapshot again.
func (r *repairer) repair(dir string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	file, bit, err := findFlippedBit(dir)
	if err != nil || file == "" {
		return err
	}
	name := filepath.Join(dir, file)
	err = invertBit(name, bit)
	if err == nil {
		r.logger.Warn("flipped bit in a snapshot repaired; check the disk", "file", name, "offset", bit/8)
	}
	return err
}

// storedMeta is the content of hashicorp/raft's metadata file, which has no checksum of its own.
type storedMeta struct {
	raft.SnapshotMeta
	CRC []byte
}

// parseMeta decodes snapshot metadata. The metadata is valid only if it has hashicorp/raft's exact encoding and matches the given snapshot
// ID.
func parseMeta(b []byte, id string) (m storedMeta, ok bool) {
	err := json.Unmarshal(b, &m)
	if err != nil || len(m.CRC) != crc64.Size || m.ID != id || !strings.HasPrefix(id, fmt.Sprintf("%d-%d-", m.Term, m.Index)) {
		return m, false
	}
	encoded, err := json.Marshal(m)
	return m, err == nil && bytes.Equal(append(encoded, '\n'), b)
}

// findFlippedBit locates a single flipped bit in the snapshot in dir. It returns an empty file name if it finds no such bit.
func findFlippedBit(dir string) (file string, bit int64, err error) {
	b, err := os.ReadFile(filepath.Join(dir, metaName))
	if err != nil || len(b) > metaBytesMax {
		return "", 0, err
	}
	sum, size, err := stateChecksum(dir)
	if err != nil {
		return "", 0, err
	}
	id := filepath.Base(dir)
	if m, ok := parseMeta(b, id); ok && m.Size == size {
		difference := sum ^ binary.BigEndian.Uint64(m.CRC)
		if difference == 0 {
			return "", 0, nil
		}
		if bit, ok := locateBit(difference, size); ok {
			return stateName, bit, nil
		}
	}
	var candidates []int64
	for bit := range int64(len(b)) * 8 {
		b[bit/8] ^= 1 << (bit % 8)
		if m, ok := parseMeta(b, id); ok && m.Size == size && binary.BigEndian.Uint64(m.CRC) == sum {
			candidates = append(candidates, bit)
		}
		b[bit/8] ^= 1 << (bit % 8)
	}
	if len(candidates) != 1 {
		return "", 0, nil
	}
	return metaName, candidates[0], nil
}

// locateBit finds the single flipped bit that would explain a checksum difference. It needs only the size of the data, because a bit's
// effect on a CRC depends only on its distance from the end. In 100 MB, multi-bit corruption has a 1 in 10^10 chance of a false match.
func locateBit(difference uint64, size int64) (bit int64, ok bool) {
	effect := uint64(1)
	for bit = size*8 - 1; bit >= 0; bit-- {
		effect = effect>>1 ^ effect&1*crc64.ECMA
		if effect == difference {
			return bit, true
		}
	}
	return 0, false
}

func stateChecksum(dir string) (sum uint64, size int64, err error) {
	state, err := os.Open(filepath.Join(dir, stateName))
	if err != nil {
		return 0, 0, err
	}
	defer state.Close() // read-only use
	hash := crc64.New(crc64.MakeTable(crc64.ECMA))
	size, err = io.Copy(hash, state)
	return hash.Sum64(), size, err
}

func invertBit(name string, bit int64) error {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	b := make([]byte, 1)
	_, err = f.ReadAt(b, bit/8)
	if err == nil {
		b[0] ^= 1 << (bit % 8)
		_, err = f.WriteAt(b, bit/8)
	}
	return errors.Join(err, f.Sync(), f.Close())
}
