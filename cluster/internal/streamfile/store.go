package streamfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/cluster/log"
)

const (
	completeExtension  = ".stream"
	partialExtension   = ".part"
	temporaryExtension = ".tmp"
	orphanExtension    = ".orphan"
)

// temporaryName matches the files of a Writer, but not those of a program that copies files into the directory.
var temporaryName = regexp.MustCompile(`^\d+-\d+-\d+-\d+\` + temporaryExtension + `$`)

// Config configures a Store. Zero fields select the defaults.
type Config struct {
	OpenFiles  int // limit on the files kept open, and on concurrent reads; default 16
	IndexBytes int // memory for the indexes of recently read files; default 8 MiB
	BlockBytes int // memory for the blocks that Entry has read recently; default 4 MiB

	// OnDamage is called when a file in the catalog is first found to be missing or corrupt. It must not block.
	OnDamage func(id ID, cause error)
}

// Store holds the segment files of all groups on a node. It is safe for concurrent use.
type Store struct {
	fs       log.FS
	dir      string
	onDamage func(ID, error)
	created  atomic.Uint64 // numbers the temporary files
	read     atomic.Uint64 // bytes read from files
	reading  chan struct{} // holds one element for each read in progress
	checking chan struct{} // held while set-aside copies are verified

	// naming is held while a complete file is added or removed, so that the catalog agrees with the directory. It is taken before mu.
	// It is a channel, because virtual time stops while a goroutine waits for a mutex.
	naming chan struct{}

	mu        sync.Mutex
	catalog   map[uint64]map[ID]*file // by group
	partials  map[ID]bool             // true while a Download has the file open
	aside     map[string]uint64       // the sizes of the files that are set aside, by name
	asideByID map[ID]*asideCopies     // those whose names have an ID
	usage     Usage
	handles   lru[*file, *handle]
	indexes   lru[*file, *index]
	blocks    lru[blockKey, *parsedBlock]
}

// file is an entry of the catalog. A repair replaces the entry, so a late result of reading the old copy cannot affect the new one.
type file struct {
	store   *Store
	id      ID
	corrupt bool   // guarded by Store.mu
	damage  Damage // guarded by Store.mu
}

// Usage describes the complete files of a store.
type Usage struct {
	Files, Bytes uint64
	Corrupt      uint64 // files that are known to be corrupt
	Damaged      uint64 // files that were found missing or corrupt since Open
	ReadBytes    uint64 // total since Open
	CacheBytes   int64  // memory of the cached indexes and blocks

	SetAside, SetAsideBytes uint64 // files that may hold messages that a stream lacks; they are not part of Files and Bytes
}

// Open creates the directory if necessary and lists its files. It opens only those that are set aside, to learn their sizes.
func Open(disk log.FS, dir string, cfg Config) (*Store, error) {
	s := &Store{fs: disk, dir: dir, onDamage: cfg.OnDamage, catalog: make(map[uint64]map[ID]*file), partials: make(map[ID]bool)}
	s.aside, s.asideByID, s.checking = make(map[string]uint64), make(map[ID]*asideCopies), make(chan struct{}, 1)
	s.handles.limit, s.handles.dropped = cmp.Or(cfg.OpenFiles, 16), (*handle).release
	s.indexes.limit, s.blocks.limit = cmp.Or(cfg.IndexBytes, 8<<20), cmp.Or(cfg.BlockBytes, 4<<20)
	s.reading, s.naming = make(chan struct{}, s.handles.limit), make(chan struct{}, 1)
	if err := s.load(); err != nil {
		return nil, fmt.Errorf("open the directory of stream segment files: %w", err)
	}
	return s, nil
}

func (s *Store) load() error {
	if err := s.fs.MkdirAll(s.dir); err != nil {
		return err
	}
	names, err := s.fs.ReadDir(s.dir)
	if err != nil || len(names) == 0 {
		return err
	}
	for _, name := range names {
		extension := path.Ext(name)
		id, named := parseID(strings.TrimSuffix(name, extension))
		switch {
		case extension == orphanExtension:
			s.noteAside(name)
		case temporaryName.MatchString(name):
			err = errors.Join(err, s.unlink(path.Join(s.dir, name)))
		case named && extension == partialExtension:
			s.partials[id] = false
		case named && extension == completeExtension:
			s.addLocked(id)
		}
	}
	return errors.Join(err, s.fs.SyncDir(s.dir)) // the previous process may have exited between a rename and this sync
}

// Close closes the files that are kept open. A later read opens its file again.
func (s *Store) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handles.clear()
}

// Has reports whether the store has a durable copy of the file that is not known to be corrupt. It does not use the disk.
func (s *Store) Has(id ID) bool {
	intact, _ := s.Condition(id)
	return intact
}

// List returns the files of a group in no particular order. It includes corrupt files and unfinished downloads, so an ID may appear twice.
func (s *Store) List(group uint64) []ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := slices.Collect(maps.Keys(s.catalog[group]))
	for id := range s.partials {
		if id.Group == group {
			ids = append(ids, id)
		}
	}
	return ids
}

// Usage returns the current totals.
func (s *Store) Usage() Usage {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.usage
	u.ReadBytes, u.CacheBytes = s.read.Load(), int64(s.indexes.cost+s.blocks.cost)
	return u
}

// Remove deletes a file and its unfinished download, unless the download is open. A read in progress either completes or fails with
// ErrMissing. The removal is not synced, so the file may be back after a crash.
func (s *Store) Remove(id ID) error {
	s.naming <- struct{}{}
	defer func() { <-s.naming }()
	s.mu.Lock()
	had := s.catalog[id.Group][id] != nil
	s.forgetLocked(id)
	s.mu.Unlock()
	err := s.unlink(s.path(id, completeExtension))
	if err != nil && had {
		s.mu.Lock()
		s.addLocked(id) // so that the caller finds the file again and retries
		s.mu.Unlock()
	}
	if err != nil {
		return err
	}
	return s.removePartial(id)
}

// removePartial deletes a file's download, unless it is open. The caller holds naming.
func (s *Store) removePartial(id ID) error {
	s.mu.Lock()
	downloading, partial := s.partials[id]
	s.mu.Unlock()
	if !partial || downloading {
		return nil
	}
	if err := s.unlink(s.path(id, partialExtension)); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.partials, id)
	return nil
}

// RemoveDownload deletes a file's unfinished download, unless it is open.
func (s *Store) RemoveDownload(id ID) error {
	s.naming <- struct{}{}
	defer func() { <-s.naming }()
	return s.removePartial(id)
}

func (s *Store) path(id ID, extension string) string { return path.Join(s.dir, id.String()+extension) }

func (s *Store) unlink(name string) error {
	err := s.fs.Remove(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// install gives a synced file its final name. It replaces any earlier copy, and any download that is not open.
func (s *Store) install(name string, id ID) error {
	s.naming <- struct{}{}
	defer func() { <-s.naming }()
	if err := s.clearName(id); err != nil {
		return err
	}
	if err := s.fs.Rename(name, s.path(id, completeExtension)); err != nil {
		return err
	}
	if err := s.removePartial(id); err != nil {
		return err
	}
	if err := s.fs.SyncDir(s.dir); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetLocked(id)
	s.addLocked(id)
	return nil
}

func (s *Store) addLocked(id ID) {
	if s.catalog[id.Group] == nil {
		s.catalog[id.Group] = make(map[ID]*file)
	}
	s.catalog[id.Group][id] = &file{store: s, id: id}
	s.usage.Files++
	s.usage.Bytes += id.Size
}

func (s *Store) forgetLocked(id ID) {
	f := s.catalog[id.Group][id]
	if f == nil {
		return
	}
	delete(s.catalog[id.Group], id)
	s.handles.remove(f)
	s.indexes.remove(f)
	s.usage.Files--
	s.usage.Bytes -= id.Size
	if f.corrupt {
		s.usage.Corrupt--
	}
}

func (s *Store) lookup(id ID) (*file, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.catalog[id.Group][id]
	if f == nil {
		return nil, fmt.Errorf("%s: %w", id, ErrMissing)
	}
	return f, nil
}

// failed records the damage that a read error reveals, and adds the file's name to the error. A corrupt file stays in the catalog, because
// its other blocks are still readable. A file that the system refuses to read counts as corrupt, so that another copy replaces it.
func (s *Store) failed(f *file, err error) error {
	unreadable := isUnreadable(err)
	if unreadable && !errors.Is(err, ErrCorrupt) {
		err = fmt.Errorf("%w or unreadable: %w", ErrCorrupt, err)
	}
	s.mu.Lock()
	f.damage.Unreadable = f.damage.Unreadable || unreadable
	current, found := s.catalog[f.id.Group][f.id] == f, false
	switch {
	case current && errors.Is(err, ErrMissing):
		s.forgetLocked(f.id)
		found = true
	case current && errors.Is(err, ErrCorrupt) && !f.corrupt:
		s.usage.Corrupt++
		f.corrupt, found = true, true
	}
	if found {
		s.usage.Damaged++
	}
	s.mu.Unlock()
	err = fmt.Errorf("%s: %w", f.id, err)
	if found && s.onDamage != nil {
		s.onDamage(f.id, err)
	}
	return err
}
