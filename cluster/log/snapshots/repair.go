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

// metaBytesMax bounds the search for a flipped bit in a snapshot's metadata, which takes quadratic time.
const metaBytesMax = 4 << 10

// EnableRepair makes List and Open fix a single flipped bit in a snapshot, and log the repair. A single-replica group has no other way to
// recover, because the entries before a snapshot are compacted. Call it before using the store.
func (s *Store) EnableRepair(logger *slog.Logger) { s.repairer = &repairer{logger: logger} }

// readMeta reads a snapshot's metadata file, after an attempt to repair it if it is inconsistent.
func (s *Store) readMeta(id string) ([]byte, error) {
	dir := filepath.Join(s.dir, id)
	b, err := os.ReadFile(filepath.Join(dir, metaName))
	if err != nil || s.repairer == nil {
		return b, err
	}
	m, ok := parseMeta(b, id)
	state, err := os.Stat(filepath.Join(dir, stateName))
	if err != nil || (ok && m.Size == state.Size()) {
		return b, nil // Open reports the missing state file
	}
	err = s.repairer.repair(dir)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(filepath.Join(dir, metaName))
}

type repairer struct {
	mu     sync.Mutex // two concurrent repairs would invert the bit twice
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

// parseMeta reports whether b is encoded exactly as hashicorp/raft writes it, and agrees with the directory name id.
func parseMeta(b []byte, id string) (m storedMeta, ok bool) {
	err := json.Unmarshal(b, &m)
	if err != nil || len(m.CRC) != crc64.Size || m.ID != id || !strings.HasPrefix(id, fmt.Sprintf("%d-%d-", m.Term, m.Index)) {
		return m, false
	}
	encoded, err := json.Marshal(m)
	return m, err == nil && bytes.Equal(append(encoded, '\n'), b)
}

// findFlippedBit locates a single flipped bit in the snapshot in dir. If there is none, the file name is empty.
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

// locateBit finds the flipped bit that explains a checksum difference in data of the given size. A CRC is linear, so a bit's
// effect depends only on its distance from the end. For 100 MB, multi-bit corruption gives a false match 1 time in 10^10.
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
