package snapshots

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/warrenmq/warren/cluster/log"
)

// Verify reads the snapshots under dir without changing them, and returns the number of intact snapshots. If it finds corrupt snapshots,
// the error lists them and wraps log.ErrCorrupt.
func Verify(dir string) (intact int, err error) {
	missing := each(dir, func(_ uint64, wrong error) {
		if wrong == nil {
			intact++
		}
		err = errors.Join(err, wrong)
	})
	return intact, errors.Join(err, missing)
}

// Reach checks the snapshots like Verify. It returns the log indexes of the newest intact snapshot and the newest corrupt snapshot. An
// index is 0 if there is no such snapshot.
func Reach(dir string) (intact, corrupt uint64, err error) {
	missing := each(dir, func(index uint64, wrong error) {
		switch {
		case wrong == nil:
			intact = max(intact, index)
		case errors.Is(wrong, log.ErrCorrupt):
			corrupt = max(corrupt, index)
		default:
			err = errors.Join(err, wrong)
		}
	})
	return intact, corrupt, errors.Join(err, missing)
}

// each verifies every snapshot, and calls visit with the snapshot's log index and verification error.
func each(dir string, visit func(index uint64, wrong error)) error {
	folders, err := os.ReadDir(filepath.Join(dir, "snapshots"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, f := range folders {
		if !f.IsDir() || strings.HasSuffix(f.Name(), unfinished) {
			continue
		}
		var term, index uint64
		if _, err := fmt.Sscanf(f.Name(), "%d-%d-", &term, &index); err != nil {
			return fmt.Errorf("%s is not a valid snapshot directory name: %w", filepath.Join(dir, "snapshots", f.Name()), err)
		}
		wrong := verify(filepath.Join(dir, "snapshots", f.Name()))
		if wrong != nil {
			wrong = classifyError(f.Name(), wrong)
		}
		visit(index, wrong)
	}
	return nil
}

// verify checks a snapshot against the checksum that hashicorp/raft stores in its metadata.
func verify(dir string) error {
	b, err := os.ReadFile(filepath.Join(dir, metaName))
	if err != nil {
		return err
	}
	var meta struct{ CRC []byte }
	if err := json.Unmarshal(b, &meta); err != nil {
		return err
	}
	sum, _, err := stateChecksum(dir)
	if err != nil {
		return err
	}
	if !bytes.Equal(binary.BigEndian.AppendUint64(nil, sum), meta.CRC) {
		return errors.New("checksum mismatch")
	}
	return nil
}
