package stable

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/warrenmq/warren/cluster/log"
)

// The layout of a bbolt file, in the machine's byte order.
const (
	pageHeaderBytes = 16 // id (8), flags (2), element count (2), overflow pages (4)
	elementBytes    = 16 // branch: offset (4), key size (4), child (8); leaf: flags (4), offset (4), key size (4), value size (4)
	bucketBytes     = 16 // bucket header: root page (8), sequence (8); if the root is 0, an inline page follows
	branchPage      = 1
	leafPage        = 2
	bucketElement   = 1

	metaRootFrom  = 16
	metaPagesFrom = 40
	metaTxFrom    = 48

	maxTreeDepth = 64
)

// CheckPages verifies the page tree of a bbolt file before bbolt opens it. The pages have no checksums, and on a corrupt page bbolt panics
// in its own goroutine, where the caller cannot recover. The file must have passed CheckMetas and must not be open for writing.
func CheckPages(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return checkPages(f, uint64(info.Size()))
}

func checkPages(file io.ReaderAt, size uint64) error {
	t := &pageTree{file: file, size: size, seen: make(map[uint64]bool)}
	meta, err := t.read(metaOffset, metaBytes)
	if err != nil {
		return err
	}
	t.pageSize = uint64(binary.NativeEndian.Uint32(meta[pageSizeFrom:]))
	if t.pageSize < pageHeaderBytes {
		return fmt.Errorf("invalid page size %d: %w", t.pageSize, log.ErrCorrupt)
	}
	second, err := t.read(t.pageSize+metaOffset, metaBytes)
	if err != nil {
		return err
	}
	if binary.NativeEndian.Uint64(second[metaTxFrom:]) > binary.NativeEndian.Uint64(meta[metaTxFrom:]) {
		meta = second
	}
	t.pages = min(binary.NativeEndian.Uint64(meta[metaPagesFrom:]), size/t.pageSize)
	return t.checkPage(binary.NativeEndian.Uint64(meta[metaRootFrom:]), nil, nil, 0)
}

type pageTree struct {
	file                  io.ReaderAt
	size, pageSize, pages uint64
	seen                  map[uint64]bool
}

func (t *pageTree) read(at, n uint64) ([]byte, error) {
	if at > t.size || n > t.size-at {
		return nil, fmt.Errorf("file ends before offset %d: %w", at+n, log.ErrCorrupt)
	}
	b := make([]byte, n)
	_, err := t.file.ReadAt(b, int64(at))
	if errors.Is(err, syscall.EIO) { // an unreadable sector
		err = fmt.Errorf("%w: %w", log.ErrCorrupt, err)
	}
	return b, err
}

// checkPage verifies a page and its descendants. All keys must be in the range [from, to). A nil upper bound means no limit.
func (t *pageTree) checkPage(id uint64, from, to []byte, depth int) error {
	if id < 2 || id >= t.pages {
		return fmt.Errorf("invalid reference to page %d in a file of %d pages: %w", id, t.pages, log.ErrCorrupt)
	}
	header, err := t.read(id*t.pageSize, pageHeaderBytes)
	if err != nil {
		return err
	}
	span := 1 + uint64(binary.NativeEndian.Uint32(header[12:]))
	if binary.NativeEndian.Uint64(header) != id || span > t.pages-id {
		return fmt.Errorf("invalid header in page %d: %w", id, log.ErrCorrupt)
	}
	for i := range span {
		if t.seen[id+i] {
			return fmt.Errorf("page %d is referenced twice: %w", id+i, log.ErrCorrupt)
		}
		t.seen[id+i] = true
	}
	page, err := t.read(id*t.pageSize, span*t.pageSize)
	if err != nil {
		return err
	}
	return t.checkElements(id, page, from, to, depth)
}

func (t *pageTree) checkElements(id uint64, page, from, to []byte, depth int) error {
	elements, ok := parseElements(page)
	if !ok || depth > maxTreeDepth {
		return fmt.Errorf("invalid elements in page %d: %w", id, log.ErrCorrupt)
	}
	for i, e := range elements {
		next := to
		if i+1 < len(elements) {
			next = elements[i+1].key
		}
		var err error
		switch {
		case bytes.Compare(e.key, from) < 0 || (next != nil && bytes.Compare(e.key, next) >= 0):
			err = fmt.Errorf("keys out of order in page %d: %w", id, log.ErrCorrupt)
		case e.branch:
			err = t.checkPage(e.child, e.key, next, depth+1)
		case e.bucket == nil:
		case binary.NativeEndian.Uint64(e.bucket) == 0:
			err = t.checkElements(id, e.bucket[bucketBytes:], nil, nil, depth+1)
		default:
			err = t.checkPage(binary.NativeEndian.Uint64(e.bucket), nil, nil, depth+1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

type element struct {
	key    []byte
	branch bool
	child  uint64 // child page, for a branch element
	bucket []byte // the value, if it is a nested bucket
}

// parseElements decodes a branch or leaf page. It returns false for any other page type, or if an element points outside the page.
func parseElements(page []byte) ([]element, bool) {
	if len(page) < pageHeaderBytes {
		return nil, false
	}
	flags, count := binary.NativeEndian.Uint16(page[8:]), int(binary.NativeEndian.Uint16(page[10:]))
	if (flags != leafPage && (flags != branchPage || count == 0)) || pageHeaderBytes+count*elementBytes > len(page) {
		return nil, false
	}
	elements := make([]element, count)
	for i := range elements {
		raw := page[pageHeaderBytes+i*elementBytes:]
		field := func(n int) uint64 { return uint64(binary.NativeEndian.Uint32(raw[4*n:])) }
		e := element{branch: flags == branchPage}
		offset, keySize, valueSize := field(1), field(2), field(3)
		if e.branch {
			offset, keySize, valueSize, e.child = field(0), field(1), 0, binary.NativeEndian.Uint64(raw[8:])
		}
		if offset+keySize+valueSize > uint64(len(raw)) {
			return nil, false
		}
		e.key = raw[offset:][:keySize]
		if !e.branch && field(0)&bucketElement != 0 {
			if valueSize < bucketBytes {
				return nil, false
			}
			e.bucket = raw[offset+keySize:][:valueSize]
		}
		elements[i] = e
	}
	return elements, true
}
