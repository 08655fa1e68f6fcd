package snapshots

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/warrenmq/warren/cluster/log"
)

func TestOneFlippedBitIsRepaired(t *testing.T) {
	for _, tt := range []struct {
		file, after string // the file to corrupt, and the text just before the corrupted byte
		bits        byte
		want        error
	}{
		{stateName, "", 1, nil},
		{stateName, "stat", 0x80, nil},
		{metaName, "", 4, nil},
		{metaName, `"Index":1`, 2, nil},
		{metaName, `"Term":`, 1, nil},
		{metaName, `"ID":"2-10-`, 2, nil},
		{metaName, `"Config`, 1, nil},
		{metaName, `"Size":`, 1, nil},
		{metaName, `"CRC":"`, 0x20, nil},
		{stateName, "st", 3, log.ErrCorrupt},
		{metaName, "", 3, log.ErrCorrupt},
	} {
		t.Run(tt.file+tt.after, func(t *testing.T) {
			s, err := Open(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			var logged bytes.Buffer
			s.EnableRepair(slog.New(slog.NewTextHandler(&logged, nil)))
			name := filepath.Join(take(t, s, 10), tt.file)
			want, err := os.ReadFile(name)
			changed := bytes.Clone(want)
			changed[bytes.Index(want, []byte(tt.after))+len(tt.after)] ^= tt.bits
			err = errors.Join(err, os.WriteFile(name, changed, 0o600))
			if err != nil {
				t.Fatal(err)
			}
			err = openNewest(s)
			if !errors.Is(err, tt.want) || (logged.Len() > 0) != (tt.want == nil) {
				t.Errorf("got %v and the log %q, want %v", err, &logged, tt.want)
			}
			if tt.want != nil {
				want = changed
			}
			if got, _ := os.ReadFile(name); !bytes.Equal(got, want) {
				t.Errorf("the file has %q, want %q", got, want)
			}
		})
	}
}

func openNewest(s *Store) error {
	list, err := s.List()
	if err != nil {
		return err
	}
	_, content, err := s.Open(list[0].ID)
	if err != nil {
		return err
	}
	return content.Close()
}
