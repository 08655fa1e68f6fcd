package stable

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/testtier"
)

// churn appends and deletes keys as a Raft log does, and calls check after every transaction.
func churn(tb testing.TB, rounds, maxValue int, check func(path string)) {
	path := filepath.Join(tb.TempDir(), "churn.db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true, NoFreelistSync: true})
	if err != nil {
		tb.Fatal(err)
	}
	defer db.Close()
	check(path)
	rng := rand.New(rand.NewPCG(1, 2))
	var first, next uint64
	key := func(i uint64) []byte { return binary.BigEndian.AppendUint64(nil, i) }
	for range rounds {
		if err := db.Update(func(tx *bbolt.Tx) error {
			b, err := tx.CreateBucketIfNotExists([]byte("b"))
			if err != nil {
				return err
			}
			for n := rng.IntN(30); n > 0; n, next = n-1, next+1 {
				err = errors.Join(err, b.Put(key(next), make([]byte, rng.IntN(maxValue))))
			}
			for n := rng.IntN(20); n > 0 && first < next; n-- {
				if rng.IntN(4) == 0 {
					next--
					err = errors.Join(err, b.Delete(key(next)))
				} else {
					err = errors.Join(err, b.Delete(key(first)))
					first++
				}
			}
			return err
		}); err != nil {
			tb.Fatal(err)
		}
		check(path)
	}
}

func TestPageCheckAcceptsAnIntactDatabase(t *testing.T) {
	for _, maxValue := range []int{10, 1000, 10_000} {
		churn(t, testtier.Size(40, 150), maxValue, func(path string) {
			if err := CheckPages(path); err != nil {
				t.Fatalf("values below %d bytes: %v", maxValue, err)
			}
		})
	}
}

func FuzzCheckPages(f *testing.F) {
	churn(f, 3, 500, func(path string) {
		file, err := os.ReadFile(path)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(file)
	})
	f.Fuzz(func(t *testing.T, file []byte) {
		if err := checkPages(bytes.NewReader(file), uint64(len(file))); err != nil && !errors.Is(err, log.ErrCorrupt) {
			t.Errorf("got %v, want nil or ErrCorrupt", err)
		}
	})
}
