package streamfile

import (
	"bytes"
	"errors"
	"os"
	"path"
	"testing"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

func download(s *Store, id ID, content []byte) error {
	d, err := s.Download(id)
	if err != nil {
		return err
	}
	return errors.Join(d.Append(content), d.Install(nil), d.Close())
}

func TestAnotherFilesContentIsNotDestroyed(t *testing.T) {
	for _, repaired := range []bool{true, false} {
		disk := memfs.New(1)
		s := openStore(t, disk, Config{})
		a, b := writeRuns(t, s, format2, sampleRuns(t, 1, 5), 0), writeRuns(t, s, format1, sampleRuns(t, 2, 5), 0)
		id, other, content := IDOf(testGroup, &a), IDOf(testGroup, &b), contentOf(t, s, &a)
		check(t, disk.Rename(s.path(other, completeExtension), s.path(id, completeExtension)))
		_, err := s.Recheck(id, nil)
		wantError(t, "the replaced file", err, ErrCorrupt)
		if s.Has(other) || len(s.MisnamedCopies(other)) != 1 {
			t.Fatalf("the store has not found the other file under its wrong name")
		}
		if repaired {
			err = download(s, id, content)
		} else {
			_, err = s.SetAside(id)
		}
		check(t, errors.Join(err, s.RemoveAside(id)))
		if read, err := s.IntactAside(t.Context(), other); read == nil || s.Has(id) != repaired {
			t.Errorf("repaired: %t; the other file is not set aside under its own name: %v", repaired, err)
		}
	}
}

func TestOnlyAVerifiedSetAsideCopyIsOffered(t *testing.T) {
	disk := memfs.New(1)
	s := openStore(t, disk, Config{})
	segment := writeRuns(t, s, format2, sampleRuns(t, 1, 5), 0)
	id, content := IDOf(testGroup, &segment), contentOf(t, s, &segment)
	intact := func() ReadFunc {
		read, err := s.IntactAside(t.Context(), id)
		check(t, err)
		return read
	}
	check(t, disk.Poke(s.path(id, completeExtension), []byte{0, 0}, headerBytes))
	_, err := s.SetAside(id)
	if check(t, err); intact() != nil {
		t.Fatal("a corrupt copy is offered")
	}
	check(t, download(s, id, content))
	name, err := s.SetAside(id)
	check(t, err)
	got := make([]byte, len(content))
	if read := intact(); read == nil || read(got, 0) != nil || !bytes.Equal(got, content) {
		t.Fatal("the intact copy is not offered")
	}
	check(t, disk.Poke(name, []byte{0, 0}, headerBytes))
	if s.DistrustAside(id); intact() != nil {
		t.Fatal("a copy that has become corrupt is still offered")
	}
}

func TestADirectoryDoesNotPreventARepair(t *testing.T) {
	s, err := Open(log.OSFS(), t.TempDir(), Config{})
	check(t, err)
	defer s.Close()
	segment := writeRuns(t, s, format2, sampleRuns(t, 1, 5), 0)
	id, content := IDOf(testGroup, &segment), contentOf(t, s, &segment)
	name := s.path(id, completeExtension)
	check(t, errors.Join(os.Remove(name), os.MkdirAll(path.Join(name, "kept"), 0o700)))
	wantError(t, "the directory", s.Verify(id, nil), ErrCorrupt)
	check(t, download(s, id, content))
	_, err = os.Stat(path.Join(s.path(id, orphanExtension), "kept"))
	check(t, errors.Join(err, s.Verify(id, nil)))
}

func TestAReadOnlyFileCanBePutBack(t *testing.T) {
	if os.Geteuid() == 0 {
		t.Skip("root can write any file")
	}
	s, err := Open(log.OSFS(), t.TempDir(), Config{})
	check(t, err)
	defer s.Close()
	segment := writeRuns(t, s, format2, sampleRuns(t, 1, 5), 0)
	id, content := IDOf(testGroup, &segment), contentOf(t, s, &segment)
	check(t, errors.Join(s.Remove(id), os.WriteFile(s.path(id, completeExtension), content, 0o444), s.Refresh()))
	if _, err := s.Recheck(id, nil); err != nil || !s.Has(id) {
		t.Fatalf("the file is not accepted: %v", err)
	}
}
