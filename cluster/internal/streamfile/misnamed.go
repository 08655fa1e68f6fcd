package streamfile

import (
	"errors"
	"syscall"
)

// A file can end up under another file's name, for example if an operator mixes up two files. It is corrupt under that name, but may be
// the last copy of its own messages.

// contentOf returns the ID of the other file whose header and index are stored under a file's name. It returns false if there is none,
// or if the file is unreadable.
func (s *Store) contentOf(id ID) (other ID, misnamed bool) {
	read, header := s.readerOf(s.path(id, completeExtension)), make([]byte, headerBytes)
	if read(header, 0) != nil || idInHeader(header) == id {
		return ID{}, false
	}
	if _, err := readIndex(idInHeader(header), read); err != nil {
		return ID{}, false
	}
	return idInHeader(header), true
}

// MisnamedCopies returns functions that read the corrupt files in which Recheck has found the content of a file.
func (s *Store) MisnamedCopies(id ID) (copies []ReadFunc) {
	for _, other := range s.Corrupt() {
		if s.Damage(other).content == id {
			copies = append(copies, s.readerOf(s.path(other, completeExtension)))
		}
	}
	return copies
}

// clearName sets aside what has a file's name, if a new copy must not or cannot replace it: another file's content, or a directory. The
// caller holds naming.
func (s *Store) clearName(id ID) error {
	if intact, corrupt := s.Condition(id); !intact && !corrupt {
		return nil
	}
	other, misnamed := s.contentOf(id)
	if !misnamed {
		if !s.isDirectory(id) {
			return nil
		}
		other = id
	}
	_, err := s.moveAside(s.path(id, completeExtension), other, func() { s.forgetLocked(id) })
	return err
}

func (s *Store) isDirectory(id ID) bool {
	_, err := s.sizeOf(s.path(id, completeExtension))
	return errors.Is(err, syscall.EISDIR)
}
